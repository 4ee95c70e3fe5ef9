package artefact

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/sdk/transform"
)

// Manifest is what a plugin says of itself. It lies in the artefact or beside it, so that
// settings can be checked without running anything, and a running plugin answers with it.
// It is written as JSON (docs/plugins/manifest.md).
type Manifest struct {
	// Version of the plugin, in whatever form its author likes.
	Version string

	// What the drivers describe, nil for a contract that the plugin does not serve.
	Auth      *auth.Description
	Transform *transform.Description
	Storage   *storage.Description
}

// ErrNoManifest is returned for an artefact that says nothing of itself unless it runs.
var ErrNoManifest = errors.New("no manifest")

// ManifestFile is the file in which the manifest of the artefact at path lies, when it is
// not part of it.
func ManifestFile(path string) string { return path + ".manifest.json" }

// ReadManifest reads the manifest that lies beside the artefact at path. The error is
// ErrNoManifest when there is none.
func ReadManifest(path string) (Manifest, error) {
	text, err := textfile.Read(ManifestFile(path))
	if errors.Is(err, os.ErrNotExist) {
		return Manifest{}, ErrNoManifest
	}
	if err != nil {
		return Manifest{}, err
	}
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return Manifest{}, fmt.Errorf("%s: %w", ManifestFile(path), err)
	}
	return m, nil
}

// manifestJSON is a manifest as it is written.
type manifestJSON struct {
	Version   string         `json:"version,omitempty"`
	Auth      *authJSON      `json:"auth,omitempty"`
	Transform *transformJSON `json:"transform,omitempty"`
	Storage   *storageJSON   `json:"storage,omitempty"`
}

// driverJSON is what drivers of every contract say.
type driverJSON struct {
	Name         string        `json:"name"`
	Summary      string        `json:"summary,omitempty"`
	Capabilities []string      `json:"capabilities,omitempty"`
	Options      *option.Table `json:"options,omitempty"`
}

type authJSON struct {
	driverJSON
	Reads    []string `json:"reads,omitempty"`
	CacheKey []string `json:"cache_key,omitempty"`
	Tick     string   `json:"tick,omitempty"` // as Go writes durations
}

type transformJSON struct {
	driverJSON
	Hooks      []string `json:"hooks"`
	Reads      []string `json:"reads,omitempty"`
	Writes     []string `json:"writes,omitempty"`
	Dependence string   `json:"dependence,omitempty"`
	Stateful   bool     `json:"stateful,omitempty"`
	Effects    bool     `json:"effects,omitempty"`
	Expansion  int      `json:"expansion,omitempty"`
}

type storageJSON struct {
	driverJSON
	Limits limitsJSON `json:"limits,omitzero"`
}

// limitsJSON is storage.Limits with names.
type limitsJSON struct {
	Batch    int `json:"batch,omitempty"`
	Ops      int `json:"ops,omitempty"`
	Record   int `json:"record,omitempty"`
	Subject  int `json:"subject,omitempty"`
	Header   int `json:"header,omitempty"`
	Document int `json:"document,omitempty"`
	Key      int `json:"key,omitempty"`
	Label    int `json:"label,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (m Manifest) MarshalJSON() ([]byte, error) {
	out := manifestJSON{Version: m.Version}
	if d := m.Auth; d != nil {
		out.Auth = &authJSON{
			driverJSON: driverJSON{d.Name, d.Summary, authCapabilities.words(d.Capabilities), d.Options},
			Reads:      attemptFields.each(d.Reads),
			CacheKey:   attemptFields.each(d.CacheKey),
		}
	}
	if d := m.Auth; d != nil && d.Tick != 0 {
		out.Auth.Tick = d.Tick.String()
	}
	if d := m.Transform; d != nil {
		out.Transform = &transformJSON{
			driverJSON: driverJSON{d.Name, d.Summary, transformCapabilities.words(d.Capabilities), d.Options},
			Hooks:      hooks.words(d.Hooks), Reads: parts.words(d.Reads), Writes: parts.words(d.Writes),
			Dependence: d.Dependence.String(), Stateful: d.State == transform.Stateful, Effects: d.Effects, Expansion: d.Expansion,
		}
	}
	if d := m.Storage; d != nil {
		out.Storage = &storageJSON{
			driverJSON: driverJSON{d.Name, d.Summary, storageCapabilities.words(d.Capabilities), d.Options},
			Limits:     limitsJSON(d.Limits),
		}
	}
	return json.Marshal(out)
}

// UnmarshalJSON implements json.Unmarshaler. Members and capabilities that are not known
// are left out: they come from a later version, and whatever they stand for is not asked for.
// Other words that are not known are an error, because the driver counts on them.
func (m *Manifest) UnmarshalJSON(text []byte) error {
	var in manifestJSON
	if err := json.Unmarshal(text, &in); err != nil {
		return err
	}
	read := Manifest{Version: in.Version}
	var err error
	if d := in.Auth; d != nil {
		read.Auth = &auth.Description{
			Name: d.Name, Summary: d.Summary, Options: d.table(),
			Capabilities: authCapabilities.known(d.Capabilities), Reads: attemptFields.list(d.Reads, &err),
			CacheKey: attemptFields.list(d.CacheKey, &err),
		}
		if d.Tick != "" && err == nil {
			read.Auth.Tick, err = time.ParseDuration(d.Tick)
		}
	}
	if d := in.Transform; d != nil {
		read.Transform = &transform.Description{
			Name: d.Name, Summary: d.Summary, Options: d.table(), Capabilities: transformCapabilities.known(d.Capabilities),
			Hooks: hooks.all(d.Hooks, &err), Reads: parts.all(d.Reads, &err), Writes: parts.all(d.Writes, &err),
			Dependence: dependences.one(d.Dependence, &err), Effects: d.Effects, Expansion: d.Expansion,
		}
		if d.Stateful {
			read.Transform.State = transform.Stateful
		}
	}
	if d := in.Storage; d != nil {
		read.Storage = &storage.Description{
			Name: d.Name, Summary: d.Summary, Options: d.table(),
			Capabilities: storageCapabilities.known(d.Capabilities), Limits: storage.Limits(d.Limits),
		}
	}
	if err == nil {
		err = read.Validate()
	}
	if err != nil {
		return fmt.Errorf("manifest: %w", err)
	}
	*m = read
	return nil
}

// table is what the driver says of its settings; one that says nothing has none.
func (d *driverJSON) table() *option.Table {
	if d.Options == nil {
		return option.NewTable()
	}
	return d.Options
}

// Validate returns an error when the manifest describes what cannot be.
func (m *Manifest) Validate() error {
	switch {
	case m.Auth == nil && m.Transform == nil && m.Storage == nil:
		return errors.New("it describes no driver")
	case m.Auth != nil && m.Auth.Name == "", m.Storage != nil && m.Storage.Name == "":
		return errors.New("a driver has no name")
	}
	if m.Auth != nil {
		if err := m.Auth.Validate(); err != nil {
			return fmt.Errorf("auth: %w", err)
		}
	}
	if m.Transform != nil {
		if err := m.Transform.Validate(); err != nil {
			return fmt.Errorf("transform: %w", err)
		}
	}
	return nil
}
