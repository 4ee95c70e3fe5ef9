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

// Manifest describes a plugin and its drivers. It is stored in the artefact or next to it, so that settings can be
// validated without running the plugin, and a running plugin returns it on request. Its format is JSON
// (docs/plugins/manifest.md).
type Manifest struct {
	// Version is the plugin's version, in any format.
	Version string

	// The drivers' descriptions, nil for a contract that the plugin does not serve.
	Auth      *auth.Description
	Transform *transform.Description
	Storage   *storage.Description
}

// ErrNoManifest means that an artefact has no stored manifest, so it must be run to get one.
var ErrNoManifest = errors.New("no manifest")

// ManifestFile returns the path of the separate manifest file for the artefact at path.
func ManifestFile(path string) string { return path + ".manifest.json" }

// ReadManifest reads the separate manifest file for the artefact at path. It returns ErrNoManifest if there is none.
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

// manifestJSON is the JSON form of a Manifest.
type manifestJSON struct {
	Version   string         `json:"version,omitempty"`
	Auth      *authJSON      `json:"auth,omitempty"`
	Transform *transformJSON `json:"transform,omitempty"`
	Storage   *storageJSON   `json:"storage,omitempty"`
}

// driverJSON holds the fields that the drivers of all contracts have.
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
	Tick     string   `json:"tick,omitempty"` // in the format of time.ParseDuration

	AuthorizesWith string `json:"authorizes_with,omitempty"`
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

// limitsJSON is storage.Limits with JSON tags.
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
			driverJSON: driverJSON{d.Name, d.Summary, authCapabilities.flagNames(d.Capabilities), d.Options},
			Reads:      attemptFields.listNames(d.Reads),
			CacheKey:   attemptFields.listNames(d.CacheKey),

			AuthorizesWith: d.AuthorizesWith,
		}
	}
	if d := m.Auth; d != nil && d.Tick != 0 {
		out.Auth.Tick = d.Tick.String()
	}
	if d := m.Transform; d != nil {
		out.Transform = &transformJSON{
			driverJSON: driverJSON{d.Name, d.Summary, transformCapabilities.flagNames(d.Capabilities), d.Options},
			Hooks:      hooks.flagNames(d.Hooks), Reads: parts.flagNames(d.Reads), Writes: parts.flagNames(d.Writes),
			Dependence: d.Dependence.String(), Stateful: d.State == transform.Stateful,
			Effects: d.Effects, Expansion: d.Expansion,
		}
	}
	if d := m.Storage; d != nil {
		out.Storage = &storageJSON{
			driverJSON: driverJSON{d.Name, d.Summary, storageCapabilities.flagNames(d.Capabilities), d.Options},
			Limits:     limitsJSON(d.Limits),
		}
	}
	return json.Marshal(out)
}

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown fields and capabilities: they come from a later
// version, and this host does not use those features. Any other unknown name, such as a hook, is an error, because the
// driver depends on it.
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
			Capabilities: authCapabilities.parseKnownFlags(d.Capabilities),
			Reads:        attemptFields.parseList(d.Reads, &err),
			CacheKey:     attemptFields.parseList(d.CacheKey, &err),

			AuthorizesWith: d.AuthorizesWith,
		}
		if d.Tick != "" && err == nil {
			read.Auth.Tick, err = time.ParseDuration(d.Tick)
		}
	}
	if d := in.Transform; d != nil {
		read.Transform = &transform.Description{
			Name: d.Name, Summary: d.Summary, Options: d.table(),
			Capabilities: transformCapabilities.parseKnownFlags(d.Capabilities),
			Hooks:        hooks.parseFlags(d.Hooks, &err), Reads: parts.parseFlags(d.Reads, &err),
			Writes:     parts.parseFlags(d.Writes, &err),
			Dependence: dependences.parseOne(d.Dependence, &err), Effects: d.Effects, Expansion: d.Expansion,
		}
		if d.Stateful {
			read.Transform.State = transform.Stateful
		}
	}
	if d := in.Storage; d != nil {
		read.Storage = &storage.Description{
			Name: d.Name, Summary: d.Summary, Options: d.table(),
			Capabilities: storageCapabilities.parseKnownFlags(d.Capabilities), Limits: storage.Limits(d.Limits),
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

// table returns the driver's options, or an empty table if it declares none.
func (d *driverJSON) table() *option.Table {
	if d.Options == nil {
		return option.NewTable()
	}
	return d.Options
}

// Validate returns an error if the manifest is incomplete or inconsistent.
func (m *Manifest) Validate() error {
	switch {
	case m.Auth == nil && m.Transform == nil && m.Storage == nil:
		return errors.New("it describes no driver: set one of Auth, Transform and Storage")
	case m.Auth != nil && m.Auth.Name == "", m.Storage != nil && m.Storage.Name == "":
		return errors.New("a driver has no name: set Name in its description")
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
