package host

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// errInspected is why a driver does not open of which only the manifest was read.
var errInspected = errors.New("the plugin was only inspected, not loaded")

// Unchecked lists the plugins whose settings could not be checked, because they say nothing
// of themselves unless they run.
func (p *Plugins) Unchecked() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unchecked.Lines()
}

// inspect makes a plugin of what an artefact says of itself. Of one that says nothing,
// everything is allowed, and that is noted.
func (p *Plugins) inspect(runtime Runtime, a *artefact.Artefact, pos option.Position) (*artefact.Plugin, error) {
	m, err := runtime.Inspect(a)
	if errors.Is(err, artefact.ErrNoManifest) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unchecked.Warnf(pos, "the settings of %s were not checked: it has no manifest", a.Location)
		m = unknown()
		err = nil
	}
	if err != nil {
		return nil, err
	}
	return inspected(m), nil
}

// inspected makes a plugin of a manifest, of which nothing can be opened.
func inspected(m artefact.Manifest) *artefact.Plugin {
	looked := &artefact.Plugin{Manifest: m, Status: func() artefact.Status { return artefact.Status{} }}
	if m.Auth != nil {
		looked.Auth = inspectedAuth{*m.Auth}
	}
	if m.Transform != nil {
		looked.Transform = inspectedTransform{*m.Transform}
	}
	if m.Storage != nil {
		looked.Storage = inspectedStorage{*m.Storage}
	}
	return looked
}

// unknown is the manifest of a plugin that may be anything.
func unknown() artefact.Manifest {
	anything := option.NewTable().IgnoreUnknown()
	var every transform.Hooks
	for _, name := range transform.HookNames() {
		hook, _ := transform.HookNamed(name)
		every |= hook
	}
	return artefact.Manifest{
		Auth:      &auth.Description{Name: "unknown", Options: anything, CacheKey: []auth.AttemptField{auth.ReadsUser}},
		Transform: &transform.Description{Name: "unknown", Options: anything, Hooks: every},
		Storage:   &storage.Description{Name: "unknown", Options: anything, Capabilities: ^storage.Capability(0)},
	}
}

type inspectedAuth struct{ description auth.Description }

func (d inspectedAuth) Describe() auth.Description { return d.description }

func (inspectedAuth) Open(context.Context, *option.Settings, sdk.Host) (auth.Authenticator, error) {
	return nil, errInspected
}

type inspectedTransform struct{ description transform.Description }

func (d inspectedTransform) Describe() transform.Description { return d.description }

func (inspectedTransform) Open(context.Context, *option.Settings, sdk.Host) (transform.Transformer, error) {
	return nil, errInspected
}

type inspectedStorage struct{ description storage.Description }

func (d inspectedStorage) Describe() storage.Description { return d.description }

func (inspectedStorage) Open(context.Context, *option.Settings, sdk.Host) (storage.Store, storage.Opening, error) {
	return nil, storage.Opening{}, errInspected
}
