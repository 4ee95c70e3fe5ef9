package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/sdk/artefact"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Preflight finds the settings with which a driver would fail to open, for "trellis config check". It connects to
// nothing, and changes no data. A compiled-in driver is asked through [option.Table.Preflight]. A WASM module or a
// script is opened in its sandbox and closed again. A program or a remote plugin is left alone.
type Preflight struct {
	// Plugins is like that of [Inspect], but loads WASM modules. The settings must have been planned with it.
	Plugins *Plugins
	// Report has an error for each driver that would fail, and a warning for each that could not be tried.
	Report option.Report
}

// NewPreflight returns a Preflight. cache is as for [NewPlugins].
func NewPreflight(r *Registry, cache string) *Preflight {
	plugins := Inspect(r)
	plugins.cache = cache
	plugins.loadsModules = true
	return &Preflight{Plugins: plugins}
}

// Authenticators tries the authenticators of a configuration.
func (f *Preflight) Authenticators(ctx context.Context, o *config.Options) error {
	plan, err := f.Plugins.Plan(o)
	if err != nil {
		return err
	}
	for _, link := range plan.links {
		f.record(authContract, link.name, link.pos, f.try(ctx, authContract, link.name, link.settings))
	}
	return nil
}

// Transform tries a transform.
func (f *Preflight) Transform(ctx context.Context, t *config.Transform) {
	driver, _ := f.Plugins.Transform(&t.Place, t.Name, &f.Report)
	if driver == nil {
		return
	}
	settings := driver.Describe().Options.Read(option.NewNode("config", t.Pos, t.Config, new(option.Report)))
	f.record(transformContract, t.Name, t.Pos, f.try(ctx, transformContract, t.Name, settings))
}

// Store tries the driver of a store. The server creates the directories in created before it opens that store, so they
// may be missing.
func (f *Preflight) Store(
	ctx context.Context, name string, pos option.Position, settings *option.Settings, created []string,
) {
	err := f.try(ctx, storageContract, name, settings)
	missing, _ := errors.AsType[*fs.PathError](err)
	isCreated := func(dir string) bool { return isWithin(dir, missing.Path) }
	if missing != nil && errors.Is(missing, fs.ErrNotExist) && slices.ContainsFunc(created, isCreated) {
		return
	}
	f.record(storageContract, name, pos, err)
}

// isWithin reports whether a path is a directory, or is below it.
func isWithin(path, dir string) bool {
	path, pathErr := abspath.Of(path)
	dir, dirErr := abspath.Of(dir)
	relative, err := filepath.Rel(dir, path)
	return errors.Join(pathErr, dirErr, err) == nil && filepath.IsLocal(relative)
}

func (f *Preflight) try(ctx context.Context, contract, name string, settings *option.Settings) error {
	f.Plugins.mu.Lock()
	plugin := f.Plugins.loaded[contract+"/"+name]
	f.Plugins.mu.Unlock()
	switch {
	case plugin == nil:
		return settings.Preflight()
	case plugin.Optional: // the server starts without it
		return nil
	}
	return plugin.preflight(ctx, contract, settings)
}

// record adds the result of try to the report.
func (f *Preflight) record(contract, name string, pos option.Position, err error) {
	name = contract + "/" + name
	if reason, untried := errors.AsType[untriedError](err); untried {
		f.Report.Warnf(pos, "%s may still refuse its settings at the start: %s", name, reason)
	} else if err != nil {
		f.Report.Errorf(pos, "%s: %v", name, err)
	}
}

// untriedError says why only a start can show whether a plugin accepts its settings.
type untriedError string

func (e untriedError) Error() string { return string(e) }

func (p *Plugin) preflight(ctx context.Context, contract string, settings *option.Settings) error {
	if err := p.source.Settings.Preflight(); err != nil {
		return err
	}
	if hasFolder(p.source) {
		return untriedError("this check does not open a module that can write to a folder")
	}
	h := new(offlineHost)
	err := p.openAndClose(ctx, contract, settings, h)
	switch {
	case errors.Is(err, errInspected):
		return untriedError("this check runs no program, and connects to nothing")
	case err != nil && h.asked.Load():
		return untriedError(fmt.Sprintf("it needs a running server to open (%v)", err))
	}
	return err
}

// hasFolder reports whether the grant files is a folder. A list of files is only readable.
func hasFolder(a *artefact.Artefact) bool {
	for _, block := range a.Settings.Written().Fields {
		for _, grant := range block.Value.Fields {
			if strings.EqualFold(block.Key+"."+grant.Key, "grants.files") && grant.Value.Kind != option.List {
				return true
			}
		}
	}
	return false
}

func (p *Plugin) openAndClose(ctx context.Context, contract string, settings *option.Settings, h sdk.Host) error {
	switch contract {
	case authContract:
		opened, err := p.Auth.Open(ctx, settings, h)
		if err != nil {
			return err
		}
		_ = opened.Close(ctx) // a start would not have closed it
	case transformContract:
		opened, err := p.Transform.Open(ctx, settings, h)
		if err != nil {
			return err
		}
		_ = opened.Close(ctx) // as above
	default:
		opened, _, err := p.Storage.Open(ctx, settings, h)
		if err != nil {
			return err
		}
		_, _ = opened.Close(ctx) // as above
	}
	return nil
}

// offlineHost is the host of a driver that is opened without a server.
type offlineHost struct {
	asked atomic.Bool // for a service that only a server has
}

func (h *offlineHost) refuse() error {
	h.asked.Store(true)
	return sdk.ErrNotGranted
}

func (*offlineHost) Log() *slog.Logger                                  { return slog.New(slog.DiscardHandler) }
func (*offlineHost) Now() time.Time                                     { return time.Now() }
func (*offlineHost) Announce(sdk.Change) error                          { return nil }
func (h *offlineHost) Server() (sdk.Server, error)                      { return sdk.Server{}, h.refuse() }
func (h *offlineHost) Ask(context.Context, sdk.Request) ([]byte, error) { return nil, h.refuse() }
func (h *offlineHost) Sign([]byte) ([]byte, error)                      { return nil, h.refuse() }
func (h *offlineHost) Seal([]byte, string) ([]byte, error)              { return nil, h.refuse() }
func (h *offlineHost) Unseal([]byte, string) ([]byte, error)            { return nil, h.refuse() }
