//go:build !slim

package script

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm"
	"github.com/trellismq/trellis/wasm/script/bundle"
	"github.com/trellismq/trellis/wasm/script/bundler"
	"github.com/trellismq/trellis/wasm/script/internal/engine"
)

var interpreter = wasm.NewInterpreter(engine.Module)

// program is a bundled script. It implements wasm.Script.
type program struct {
	*bundle.Bundle
	authenticates bool
}

func load(a *artefact.Artefact) (*artefact.Plugin, error) {
	data, err := bundleOf(a)
	if err != nil {
		return nil, err
	}
	b, err := bundle.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Base(a.Location), err)
	}
	var p *artefact.Plugin
	if strings.HasPrefix(a.Name, bundle.AuthPrefix) {
		p, err = interpreter.LoadAuth(a, describeAuth(b), program{Bundle: b, authenticates: true})
	} else {
		p, err = interpreter.Load(a, describe(b), program{Bundle: b})
	}
	if err != nil {
		return nil, err
	}
	if p.Transform != nil {
		p.Transform = inspect(p.Transform, b.Code)
	}
	p.Sum = sha256.Sum256(data)
	return p, nil
}

// bundleOf returns the bundle of an artefact. A deployed script must be one already: bundling would read the files of
// this server that it imports.
func bundleOf(a *artefact.Artefact) ([]byte, error) {
	if a.Content != "" {
		data, _, err := a.Read()
		return data, err
	}
	data, sources, err := bundler.BuildWithSources(a.Location)
	switch {
	case err != nil, a.Sum == artefact.Sum{}:
	case !sources.HasImports():
		_, err = a.Digest()
	case sources.Sum() != a.Sum:
		err = fmt.Errorf("%s: %w: the script and the files that it imports have the sha256 %s, expected %s",
			a.Location, artefact.ErrSum, artefact.Sum(sources.Sum()), a.Sum)
	}
	return data, err
}

func describe(b *bundle.Bundle) transform.Description {
	const message = transform.Subject | transform.Reply | transform.Header | transform.Payload
	const hooks = transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver |
		transform.OnIngest
	d := transform.Description{
		Name:      "script",
		Summary:   "the script " + b.Entry(),
		Hooks:     hooks,
		Reads:     message | transform.Publisher,
		Writes:    message,
		Expansion: transform.MaxExpansion,
		Options:   option.NewTable().IgnoreUnknown(),
	}
	// A driver that reads the subscriber is called for each one, which the other scripts should not pay for.
	if bytes.Contains(b.Code, []byte("subscriber")) {
		d.Reads |= transform.Subscriber
	}
	if mayReadConnection(string(b.Code)) { // likewise, for each type
		d.Reads |= transform.Connection
	}
	return d
}

func describeAuth(b *bundle.Bundle) auth.Description {
	reads := []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsRemote, auth.ReadsTLS}
	d := auth.Description{
		Name:         "script",
		Summary:      "the script " + b.Entry(),
		Reads:        reads,
		CacheKey:     append(slices.Clone(reads), auth.ReadsClient),
		Options:      option.NewTable().IgnoreUnknown(),
		Capabilities: auth.Reevaluates,
	}
	if b.Exports("authorize") {
		d.Capabilities |= auth.Authorizes
		if !b.Exports("default") { // it decides no login
			d.Reads = nil
			d.CacheKey = nil
		}
	}
	return d
}

// Settings implements wasm.Script.
func (p program) Settings(config []byte, grants []artefact.Grant) []byte {
	var names []string
	for _, grant := range grants {
		names = append(names, grant.Name)
	}
	return engine.Settings(p.Linked(), config, names, p.authenticates)
}
