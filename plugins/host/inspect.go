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

// errInspected is returned by Open of a driver whose plugin was only inspected.
var errInspected = errors.New("the plugin was only inspected, not loaded")

// Unchecked lists the plugins whose settings could not be checked, because their manifest is available only by running
// them, or because they are optional and cannot be loaded.
func (p *Plugins) Unchecked() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unchecked.Lines()
}

func (p *Plugins) warnUnchecked(pos option.Position, format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unchecked.Warnf(pos, format, args...)
}

// inspect builds a plugin from an artefact's manifest. If there is no manifest, it accepts any settings and records a
// warning.
func (p *Plugins) inspect(runtime Runtime, a *artefact.Artefact, pos option.Position) (*artefact.Plugin, error) {
	if err := checkGrants(runtime, a); err != nil {
		return nil, err
	}
	m, err := runtime.Inspect(a)
	if errors.Is(err, artefact.ErrNoManifest) {
		p.warnUnchecked(pos, "the settings of %s were not checked: it has no manifest", a.Location)
		m = permissiveManifest()
		err = nil
	}
	if err != nil {
		return nil, err
	}
	return pluginFromManifest(m), nil
}

// pluginFromManifest returns a plugin whose drivers describe themselves but cannot be opened.
func pluginFromManifest(m artefact.Manifest) *artefact.Plugin {
	plugin := &artefact.Plugin{Manifest: m, Status: func() artefact.Status { return artefact.Status{} }}
	if m.Auth != nil {
		plugin.Auth = inspectedAuth{*m.Auth}
	}
	if m.Transform != nil {
		plugin.Transform = inspectedTransform{*m.Transform}
	}
	if m.Storage != nil {
		plugin.Storage = inspectedStorage{*m.Storage}
	}
	return plugin
}

// permissiveManifest returns a manifest that has every kind of driver and accepts any settings.
func permissiveManifest() artefact.Manifest {
	anything := option.NewTable().IgnoreUnknown()
	var every transform.Hooks
	for _, name := range transform.HookNames() {
		hook, _ := transform.HookNamed(name)
		every |= hook
	}
	return artefact.Manifest{
		Auth: &auth.Description{
			Name: "unknown", Options: anything, CacheKey: []auth.AttemptField{auth.ReadsUser},
			Reads: []auth.AttemptField{auth.ReadsUser}, Capabilities: auth.ResolvesAccounts | auth.Authorizes,
		},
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
