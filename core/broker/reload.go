package broker

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/sdk/auth"
)

// reloadable lists the fields of Options that can change while the broker runs.
var reloadable = []string{
	"ClientAdvertise", "TLS", "AuthTimeout", "NoAuthUser", "NoAuthIsNKey", "ImpliedNoAuthUser", "TrustedProxies",
	"MaxConnections", "MaxControlLine", "MaxPayload", "PingInterval", "PingMax", "WriteDeadline", "NoFastProducerStall",
	"MaxTracedPayload", "TraceHeaders", "TraceSystem", "JetStream", "MaxConnectLine",
}

// FixedError says that an option cannot change while the broker runs.
type FixedError struct {
	Option string // name of the field of Options
}

func (e *FixedError) Error() string {
	return fmt.Sprintf("config reload not supported for %s", e.Option)
}

// Change is a validated set of options. It has no effect until Commit.
type Change struct {
	broker   *Broker
	settings *settings
}

// Prepare validates new options. It returns a *[FixedError] for the first changed option that is not reloadable.
func (b *Broker) Prepare(o Options) (*Change, error) {
	o.setDefaults()
	setDefault(&o.ServerName, b.id)
	next, current := reflect.ValueOf(o), reflect.ValueOf(b.options)
	for i := range next.NumField() {
		name := next.Type().Field(i).Name
		if !slices.Contains(reloadable, name) && next.Field(i).Interface() != current.Field(i).Interface() {
			return nil, &FixedError{Option: name}
		}
	}
	s, err := b.resolve(&o)
	if errors.As(err, new(*AdvertiseError)) {
		err = fmt.Errorf("invalid %w", err)
	}
	if err != nil {
		return nil, err
	}
	return &Change{broker: b, settings: &s}, nil
}

// Commit applies the options, the current account definitions and the logger's trace level to open connections. It
// closes those above the limits and those whose proxy is no longer trusted.
func (c *Change) Commit() {
	b := c.broker
	b.dispatcher.SetLimits(c.settings.delivery)
	b.nats.Reload(c.settings.nats)
	maxPayload := b.sessions.Settings().MaxPayload
	b.endpoints.updateShadows(b.sessions.Reload(c.settings.session))
	if b.sessions.Settings().MaxPayload != maxPayload {
		b.nats.AnnounceMaxPayload()
	}
}

// Recheck authenticates again the clients whose identity selects accepts, with the credentials that they sent. A
// client whose credentials now fail gets an error and is closed. One whose user is gone, or in another account, is
// closed silently. The others get their new permissions, and lose the subscriptions that these forbid. Recheck
// returns at once; selects is called on another goroutine.
func (b *Broker) Recheck(selects func(*auth.Identity) bool) { b.sessions.Recheck(selects) }

// Redefine applies the changed imports, mappings, limits and default permissions of accounts to their connections,
// and closes those above the limits. It does not check credentials; see [Broker.Recheck].
func (b *Broker) Redefine(accounts []*account.Account) {
	b.endpoints.updateShadows(b.sessions.UpdateAccounts(accounts))
}

// Retire forgets removed accounts and closes their connections, without an error to the clients.
func (b *Broker) Retire(accounts []*account.Account) {
	if len(accounts) == 0 {
		return
	}
	b.sessions.RemoveAccounts(accounts)
	removed := make(map[*account.Account]bool, len(accounts))
	for _, a := range accounts {
		removed[a] = true
	}
	for e := range b.endpoints.snapshot() {
		e.forget(removed)
	}
}
