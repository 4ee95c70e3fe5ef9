package config

import (
	"math"
	"time"

	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// minAnswers is the lowest max_answers. With fewer, a connection could forget the answers that it has asked for ahead,
// before it uses them.
const minAnswers = 1024

// Authenticator is one link of the explicit chain of authenticators.
type Authenticator struct {
	Place
	// Accounts the driver may answer for; empty means all but the system account.
	Accounts []string
	// Users are patterns of the names that the driver is asked about, in which * stands for any characters;
	// empty means everybody.
	Users []string
	// Serves names the driver whose users a plugin takes over, empty for none.
	Serves string
	// Timeout of one answer; 0 means the authentication timeout.
	Timeout time.Duration
	// Cache is how long answers are kept; 0 means not at all.
	Cache time.Duration
	// Recheck is the interval at which the driver's live connections are authenticated again; 0 means never.
	Recheck time.Duration
	// Grace is how long live connections stay while the driver fails to check them again; 0 means two minutes.
	Grace time.Duration
	// MaxCalls limits the concurrent calls of the driver; 0 means no limit.
	MaxCalls int64
	// MaxAnswers limits the yes answers on subjects that a connection remembers; 0 means 4,096.
	MaxAnswers int64
	// Grants are the host services that the driver may use; nil for none. Buckets and subjects begin with "ACCOUNT/".
	Grants *Grants
	// Config holds the driver's settings as written, nil for none: the driver's
	// own table checks them.
	Config *option.Value
	// Written knows what was written, and where.
	Written *option.Settings
}

var authenticatorSchema = option.NewSchema(PlaceRows(func(a *Authenticator) *Place { return &a.Place }), []option.Binding[*Authenticator]{
	option.Into(scriptOption(), func(a *Authenticator) *string { return &a.Script }),
	option.Into(authGrantsOption(), func(a *Authenticator) **Grants { return &a.Grants }),
	option.Into(option.TextOrList("accounts").
		Doc("Accounts and patterns of templates that the driver may bind users to; "+
			"default: all but the system account and those of templates."),
		func(a *Authenticator) *[]string { return &a.Accounts }),
	option.Into(option.TextOrList("users").
		Doc("User name patterns (* is a wildcard) that the driver handles; default: all. Its failures affect no other users."),
		func(a *Authenticator) *[]string { return &a.Users }),
	option.Into(option.Text("serves").
		Doc("Built-in driver that this plugin replaces; the plugin receives that driver's configured users."),
		func(a *Authenticator) *string { return &a.Serves }),
	option.Into(option.DurationOrSeconds("timeout").
		Doc("Timeout of one call; default: the authentication timeout."),
		func(a *Authenticator) *time.Duration { return &a.Timeout }),
	option.Into(option.DurationOrSeconds("cache").
		Doc("How long results are cached; default: no caching. The driver must declare a cache key."),
		func(a *Authenticator) *time.Duration { return &a.Cache }),
	option.Into(option.Duration("recheck").
		Otherwise(`{key} must be a duration in quotes, such as "5m"; without them, 5m is five million`).
		Doc("Interval at which the driver's live connections are authenticated again; default: never."),
		func(a *Authenticator) *time.Duration { return &a.Recheck }),
	option.Into(option.Duration("grace").
		Otherwise(`{key} must be a duration in quotes, such as "5m"; without them, 5m is five million`).
		Doc("How long live connections stay while the driver fails to check them again; default: 2 minutes."),
		func(a *Authenticator) *time.Duration { return &a.Grace }),
	option.Into(option.Number("max_calls").
		Doc("Maximum concurrent calls of the driver; default: unlimited."),
		func(a *Authenticator) *int64 { return &a.MaxCalls }),
	option.Into(option.Number("max_answers").
		Doc("Yes answers on subjects that a connection remembers, beside those of its subscriptions; "+
			"at least 1024, default: 4096."),
		func(a *Authenticator) *int64 { return &a.MaxAnswers }),
	option.Into(option.Raw("config", "settings of the driver", option.Map).
		Doc("Driver settings; see the driver's documentation."),
		func(a *Authenticator) **option.Value { return &a.Config }),
}).Keep(func(a *Authenticator) **option.Settings { return &a.Written }).
	IgnoreUnknown().
	Check(func(a *Authenticator, n *option.Node) {
		a.Settle("an authenticator", a.Written.Table(), n)
		a.passRuntimeGrants(n, authGrantsSchema.Table())
		if a.Timeout < 0 {
			n.Errorf("timeout of an authenticator must not be negative")
		}
		if a.Cache < 0 {
			n.Errorf("cache of an authenticator must not be negative")
		}
		if a.Recheck != 0 && a.Recheck < time.Second {
			n.Errorf("recheck of an authenticator must be at least one second")
		}
		if a.Written.Has("grace") && a.Grace < time.Second {
			n.Errorf("grace of an authenticator must be at least one second")
		}
		if a.Written.Has("max_calls") && (a.MaxCalls < 1 || a.MaxCalls > math.MaxInt32) {
			n.Errorf("max_calls of an authenticator must be between 1 and %d; leave it out for no limit", math.MaxInt32)
		}
		if a.Written.Has("max_answers") && (a.MaxAnswers < minAnswers || a.MaxAnswers > math.MaxInt32) {
			n.Errorf("max_answers of an authenticator must be between %d and %d", minAnswers, math.MaxInt32)
		}
		if a.Serves != "" && (a.Driver != "" || a.Config != nil) {
			n.Errorf("serves requires process, wasm or address, and no config")
		}
	})

var pluginRows = []option.Binding[*Options]{
	option.Into(option.Custom("auth", option.TypeBlocks, func(n *option.Node) []*Authenticator {
		if n.Kind() != option.List {
			n.Errorf("expected auth to be a list of blocks: %s", snippet.For(n.Pos.File).BlockList(n.Key))
			return nil
		}
		return authenticatorSchema.List(n, func(item *option.Node) {
			item.Errorf("expected an authenticator to be a block: { ... }")
		})
	}).
		Fields(authenticatorSchema.Table()).
		Doc("Authenticator chain, tried in order; default: derived from the configured users."),
		func(o *Options) *[]*Authenticator { return &o.Auth }),
	option.Into(option.Raw("storage", "block", option.Map).
		Feature(FeatureStorageDrivers).
		Doc("Named stores with their drivers, and the default store."),
		func(o *Options) **option.Value { return &o.Storage }),
	option.Into(transformsOption(),
		func(o *Options) *[]*Transform { return &o.Transforms }),
	option.Into(option.Raw("modules", "block", option.Map).
		Doc("A block of options for each added module, by its name."),
		func(o *Options) **option.Value { return &o.Modules }),
}
