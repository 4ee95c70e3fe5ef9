package account

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/auth"
)

// ErrTooManyConnections means that the account has reached its connection limit.
var ErrTooManyConnections = errors.New("maximum account active connections exceeded")

// Definition describes an account, as the configuration or a document defines it.
type Definition struct {
	Name   string
	Label  string // display name; empty means Name
	Tags   []string
	Limits Limits
	// DefaultPermissions apply to users without their own permissions; nil permits everything.
	DefaultPermissions *auth.Permissions
	// Reserved are literal subjects that no client of the account may publish to, regardless of permissions.
	Reserved []string
	// Mappings rewrite the subjects that clients of the account publish on.
	Mappings []*mapping.Mapping
	// Domain is the JetStream domain whose API the mappings make the account's own, or "".
	Domain string
	// Trace configures the tracing of messages with a traceparent header; nil disables it.
	Trace *Trace
	// ClientEvents names the events that the server publishes below $CLIENT: connect, disconnect, subscribe and
	// unsubscribe. With any of them, only the server can publish there.
	ClientEvents []string
	// Exports and Imports connect the account to others.
	Exports []*exchange.Export
	Imports []*exchange.Import
	// Streams are the JetStream limits of an account that [Set.Define] adds. It has no JetStream without any.
	Streams []auth.StreamLimits

	rules   *mapping.Rules
	imports *exchange.Imports
}

// Account is an isolated subject space. The object lives from the reload that adds its name to the one that removes it,
// or from [Set.Define] to [Set.Remove]. Its definition may change in between. All methods are safe for concurrent use.
type Account struct {
	name       string
	definition atomic.Pointer[Definition]

	connections   atomic.Int64
	received      counter
	sent          counter
	slowConsumers atomic.Int64
}

// Traffic is a number of messages and of their bytes, header and body.
type Traffic struct {
	Messages, Bytes int64
}

type counter struct {
	messages, bytes atomic.Int64
}

func (c *counter) add(messages, bytes int64) {
	c.messages.Add(messages)
	c.bytes.Add(bytes)
}

func (c *counter) traffic() Traffic {
	return Traffic{Messages: c.messages.Load(), Bytes: c.bytes.Load()}
}

func newAccount(d *Definition) *Account {
	a := &Account{name: d.Name}
	a.definition.Store(d)
	return a
}

// Name returns the account's name. It never changes.
func (a *Account) Name() string { return a.name }

// Label returns the account's display name.
func (a *Account) Label() string { return cmp.Or(a.definition.Load().Label, a.name) }

// Tags returns the account's tags. The caller must not modify them.
func (a *Account) Tags() []string { return a.definition.Load().Tags }

// Limits returns the current limits.
func (a *Account) Limits() Limits { return a.definition.Load().Limits }

// Streams returns [Definition.Streams]. The caller must not modify them.
func (a *Account) Streams() []auth.StreamLimits { return a.definition.Load().Streams }

// DefaultPermissions returns the permissions of users without their own; nil permits everything.
func (a *Account) DefaultPermissions() *auth.Permissions {
	return a.definition.Load().DefaultPermissions
}

// Permits returns a user's effective permissions: own, or the defaults if own is nil, with the reserved subjects
// denied. A nil result permits everything.
func (a *Account) Permits(own *auth.Permissions) *auth.Permissions {
	d := a.definition.Load()
	permitted := cmp.Or(own, d.DefaultPermissions)
	if len(d.Reserved) == 0 {
		return permitted
	}
	var narrowed auth.Permissions
	if permitted != nil {
		narrowed = *permitted
	}
	narrowed.Publish.Deny = slices.Concat(narrowed.Publish.Deny, d.Reserved)
	return &narrowed
}

// Domain returns [Definition.Domain].
func (a *Account) Domain() string { return a.definition.Load().Domain }

// Mappings returns the current mappings, or nil.
func (a *Account) Mappings() *mapping.Rules { return a.definition.Load().rules }

// ClientEvents returns [Definition.ClientEvents]. The caller must not modify them.
func (a *Account) ClientEvents() []string { return a.definition.Load().ClientEvents }

// Imports returns the resolved imports, or nil.
func (a *Account) Imports() *exchange.Imports { return a.definition.Load().imports }

// Register counts a new connection, or returns [ErrTooManyConnections].
func (a *Account) Register() error {
	for {
		n, limit := a.connections.Load(), a.Limits().MaxConnections
		if limit >= 0 && n >= limit {
			return ErrTooManyConnections
		}
		if a.connections.CompareAndSwap(n, n+1) {
			return nil
		}
	}
}

// Unregister undoes a successful Register.
func (a *Account) Unregister() { a.connections.Add(-1) }

// Connections returns how many connections are registered.
func (a *Account) Connections() int64 { return a.connections.Load() }

// AddReceived counts messages received from the account's connections. Callers sum a batch first.
func (a *Account) AddReceived(messages, bytes int64) { a.received.add(messages, bytes) }

// AddSent counts messages sent to the account's connections. Callers sum a batch first.
func (a *Account) AddSent(messages, bytes int64) { a.sent.add(messages, bytes) }

// AddSlowConsumer counts a connection that was closed as a slow consumer.
func (a *Account) AddSlowConsumer() { a.slowConsumers.Add(1) }

// Received returns the totals of AddReceived.
func (a *Account) Received() Traffic { return a.received.traffic() }

// Sent returns the totals of AddSent.
func (a *Account) Sent() Traffic { return a.sent.traffic() }

// SlowConsumers returns the number of connections that were closed as slow consumers.
func (a *Account) SlowConsumers() int64 { return a.slowConsumers.Load() }
