package host

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// optional is a plugin configured with "required: false". If it cannot be loaded or opened, a placeholder is opened
// instead, which fails every call: attempts that reach the authenticator are rejected, and messages are handled as
// on_error says.
type optional struct {
	artefact.Plugin
	log       func(format string, v ...any)
	isProcess bool
	// protectsWorking reports whether a failure must be returned, because an earlier version still works.
	protectsWorking func(failure error) bool

	mu           sync.Mutex // guards all below
	mustOpen     bool       // set after Renew: the next failure to open is returned, and gets no placeholder
	placeholders int        // number of open placeholders
	since        time.Time
	reason       error
}

// makeOptional wraps a loaded plugin as an optional one. If loading failed with err, it uses the artefact's manifest
// instead, as far as that can be read.
func (p *Plugins) makeOptional(fresh *Plugin, err error, mustOpen bool) *artefact.Plugin {
	runtime, a := fresh.loader, fresh.source
	loaded := fresh.Plugin
	if err != nil {
		m, inspectErr := runtime.Inspect(a)
		if inspectErr != nil {
			m = permissiveManifest()
		}
		loaded = pluginFromManifest(m)
	}
	o := &optional{Plugin: *loaded, mustOpen: mustOpen, isProcess: runtime.Name() == "process"}
	o.protectsWorking = func(failure error) bool { return p.protectsWorking(fresh, failure) }
	if p.log != nil {
		o.log = func(format string, v ...any) { p.log.Errorf("%s: "+format, append([]any{a.Name}, v...)...) }
	}
	replaced := o.Plugin
	replaced.Status = o.status
	if loaded.Auth != nil {
		replaced.Auth = optionalAuth{loaded.Auth, o, err}
	}
	if loaded.Transform != nil {
		replaced.Transform = optionalTransform{loaded.Transform, o, err}
	}
	return &replaced
}

// status returns the plugin's status, or the reason why it is unavailable.
func (o *optional) status() artefact.Status {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.placeholders > 0 {
		return artefact.Status{State: artefact.Restarting, Since: o.since, Reason: o.reason}
	}
	return o.Plugin.Status()
}

// openPlaceholder returns a placeholder for the unavailable plugin. It returns reason instead if mustOpen is set, or if
// the placeholder would replace a version that works, such as a running process whose program is missing or cut off.
func (o *optional) openPlaceholder(reason error) (*placeholder, error) {
	if o.isProcess && outage.Is(reason) && o.status().State == artefact.Running {
		return nil, reason
	}
	if o.protectsWorking(reason) {
		return nil, reason
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mustOpen {
		o.mustOpen = false
		return nil, reason
	}
	o.placeholders++
	o.since = time.Now()
	o.reason = reason
	if o.log != nil {
		o.log("optional plugin is unavailable: %v", reason)
	}
	return &placeholder{o, fmt.Errorf("the plugin is unavailable: %w", reason)}, nil
}

// placeholder stands in for a driver of an unavailable plugin.
type placeholder struct {
	plugin *optional
	reason error
}

// Close releases the placeholder.
func (a *placeholder) Close(context.Context) error {
	a.plugin.mu.Lock()
	defer a.plugin.mu.Unlock()
	a.plugin.placeholders--
	return nil
}

// optionalAuth is the authenticator driver of an optional plugin. err is the error from loading the plugin, if any.
type optionalAuth struct {
	auth.Driver
	plugin *optional
	err    error
}

func (d optionalAuth) Open(ctx context.Context, settings *option.Settings, h sdk.Host) (auth.Authenticator, error) {
	err := d.err
	if err == nil {
		var opened auth.Authenticator
		opened, err = d.Driver.Open(ctx, settings, h)
		if err == nil {
			return opened, nil
		}
	}
	absent, err := d.plugin.openPlaceholder(err)
	if err != nil {
		return nil, err
	}
	return placeholderAuthenticator{placeholder: absent}, nil
}

// placeholderAuthenticator fails every attempt, and does not pass it on to later authenticators.
type placeholderAuthenticator struct {
	auth.NoAccounts
	*placeholder
}

// Tick does nothing, because the outage has already been logged.
func (placeholderAuthenticator) Tick(context.Context) error { return nil }

func (a placeholderAuthenticator) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{}, a.reason
}

func (a placeholderAuthenticator) Authorize(context.Context, *auth.Request) (auth.Decision, error) {
	return auth.Decision{}, a.reason
}

// optionalTransform is the transform driver of an optional plugin. err is the error from loading the plugin, if any.
type optionalTransform struct {
	transform.Driver
	plugin *optional
	err    error
}

// Unwrap returns the plugin's own driver.
func (d optionalTransform) Unwrap() transform.Driver { return d.Driver }

func (d optionalTransform) Open(
	ctx context.Context, settings *option.Settings, h sdk.Host,
) (transform.Transformer, error) {
	err := d.err
	if err == nil {
		var opened transform.Transformer
		opened, err = d.Driver.Open(ctx, settings, h)
		if err == nil {
			return opened, nil
		}
	}
	absent, err := d.plugin.openPlaceholder(err)
	if err != nil {
		return nil, err
	}
	return placeholderTransformer{absent}, nil
}

// placeholderTransformer fails every batch.
type placeholderTransformer struct{ *placeholder }

func (t placeholderTransformer) Transform(context.Context, *transform.Batch, *transform.Answer) error {
	return fmt.Errorf("%w: %w", transform.ErrUnavailable, t.reason)
}

// Outage returns why the plugin is unavailable.
func (t placeholderTransformer) Outage() error { return t.reason }
