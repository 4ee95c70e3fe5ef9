package host

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// optional is a plugin that the configuration can do without ("required: false"). Where it cannot be
// loaded or opened, something is opened in its place that answers nothing: attempts that reach an
// authenticator fail, and messages have what on_error says.
type optional struct {
	artefact.Plugin
	log func(format string, v ...any)

	mu     sync.Mutex // guards all below
	wanted bool       // by who renews it: what is opened next is not replaced
	absent int        // how many were opened in its place, and are not closed
	since  time.Time
	reason error
}

// optional makes an optional plugin of one that was loaded, or, with an error, of what is known of one
// that was not.
func (p *Plugins) optional(runtime Runtime, a *artefact.Artefact, loaded *artefact.Plugin, err error, wanted bool) *artefact.Plugin {
	if err != nil {
		m, unreadable := runtime.Inspect(a)
		if unreadable != nil {
			m = unknown()
		}
		loaded = inspected(m)
	}
	o := &optional{Plugin: *loaded, wanted: wanted}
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

// status is that of the plugin, or why it is not there.
func (o *optional) status() artefact.Status {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.absent > 0 {
		return artefact.Status{State: artefact.Restarting, Since: o.since, Reason: o.reason}
	}
	return o.Plugin.Status()
}

// miss opens something in the place of a plugin that is not there, unless that is wanted.
func (o *optional) miss(reason error) (*absence, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.wanted {
		o.wanted = false
		return nil, reason
	}
	o.absent++
	o.since = time.Now()
	o.reason = reason
	if o.log != nil {
		o.log("optional plugin is unavailable: %v", reason)
	}
	return &absence{o, fmt.Errorf("the plugin is unavailable: %w", reason)}, nil
}

// absence is what was opened in the place of a plugin.
type absence struct {
	of     *optional
	reason error
}

// Close ends the absence, one way or another.
func (a *absence) Close(context.Context) error {
	a.of.mu.Lock()
	defer a.of.mu.Unlock()
	a.of.absent--
	return nil
}

// optionalAuth opens authenticators of a plugin, or of none after an error of loading it.
type optionalAuth struct {
	auth.Driver
	of  *optional
	err error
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
	absent, err := d.of.miss(err)
	if err != nil {
		return nil, err
	}
	return absentAuthenticator{absence: absent}, nil
}

// absentAuthenticator lets nobody in, and leaves nobody to the authenticators behind it.
type absentAuthenticator struct {
	auth.NoAccounts
	*absence
}

// Tick does nothing: that the plugin is not there has been said.
func (absentAuthenticator) Tick(context.Context) error { return nil }

func (a absentAuthenticator) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{}, a.reason
}

// optionalTransform opens transformers of a plugin, or of none after an error of loading it.
type optionalTransform struct {
	transform.Driver
	of  *optional
	err error
}

func (d optionalTransform) Open(ctx context.Context, settings *option.Settings, h sdk.Host) (transform.Transformer, error) {
	err := d.err
	if err == nil {
		var opened transform.Transformer
		opened, err = d.Driver.Open(ctx, settings, h)
		if err == nil {
			return opened, nil
		}
	}
	absent, err := d.of.miss(err)
	if err != nil {
		return nil, err
	}
	return absentTransformer{absent}, nil
}

// absentTransformer answers nothing.
type absentTransformer struct{ *absence }

func (t absentTransformer) Transform(context.Context, *transform.Batch, *transform.Answer) error {
	return fmt.Errorf("%w: %w", transform.ErrUnavailable, t.reason)
}

// Outage returns why the plugin is not there.
func (t absentTransformer) Outage() error { return t.reason }
