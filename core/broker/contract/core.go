package contract

import (
	"context"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/base/budget"
)

// Core is the core of one server. It is safe for concurrent use.
type Core struct{ dispatcher *delivery.Dispatcher }

// Of returns the core behind a broker.
func Of(b *broker.Broker) Core { return OfSessions(b.Sessions()) }

// OfSessions returns the core behind the sessions of a broker.
func OfSessions(m *session.Manager) Core { return Core{m.Dispatcher()} }

// Drops returns the counts of the messages that the server has lost.
func (c Core) Drops() *drops.Log { return c.dispatcher.Drops() }

// Budgets returns the budgets of the server and its accounts.
func (c Core) Budgets() *budget.Table { return c.dispatcher.Budgets() }

// Clock returns the server's clock and timer wheel.
func (c Core) Clock() *timing.Clock { return c.dispatcher.Clock() }

// Account returns an account, and activates it on first use.
func (c Core) Account(name string) (*Account, error) {
	a, err := c.dispatcher.Account(name)
	return (*Account)(a), err
}

// ActiveAccount returns an account if it has been used, and otherwise nil.
func (c Core) ActiveAccount(name string) *Account {
	return (*Account)(c.dispatcher.ActiveAccount(name))
}

// MapSubject returns the subject that an account's mappings give one message, or nil if they drop it. It fails if they
// would lead past a mask.
func (c Core) MapSubject(account string, name []byte) ([]byte, error) {
	return c.dispatcher.MapSubject(account, name)
}

// SetWithdrawn says whether the document of an account is deleted or has expired. While that is so, the account lacks
// the subscriptions that services have in every account.
func (c Core) SetWithdrawn(account string, withdrawn bool) error {
	return c.dispatcher.SuspendGlobal(nil, account, withdrawn)
}

// IsWithdrawn returns what SetWithdrawn has set.
func (c Core) IsWithdrawn(account string) bool { return c.dispatcher.SuspendsAllGlobal(account) }

// IsClosedSubject reports whether only servers may publish on a subject in an account, as with client_events.
func (c Core) IsClosedSubject(account string, name []byte) bool {
	return c.dispatcher.IsClosedSubject(account, name)
}

// ActiveAccountNames returns the names of the accounts that have been used, in no order.
func (c Core) ActiveAccountNames() (names []string) {
	for _, a := range c.dispatcher.ActiveAccounts() {
		names = append(names, a.Name())
	}
	return names
}

// Account is an account that is in use, with the methods of its definition. If the account is removed and defined
// again, it has another address.
type Account delivery.Account

func (a *Account) routing() *delivery.Account { return (*delivery.Account)(a) }

// HasSpecificReceiver reports whether a message on a subject would reach a subscription. The interest of other servers
// in all subjects does not count.
func (a *Account) HasSpecificReceiver(name string) bool { return a.routing().HasSpecificReceiver(name) }

// QueueSize returns how many members of a queue group, on any server, have subscribed to exactly this subject.
func (a *Account) QueueSize(name, queue string) (size int) {
	var found sublist.Result[*delivery.Subscription]
	a.routing().Interest().Match(name, &found)
	for _, group := range found.Queues {
		for _, sub := range group.Members {
			if sub.Subject() == name && sub.Queue() == queue {
				size++
			}
		}
	}
	return size
}

// PeerTraffic returns the part of the account's traffic that has crossed one kind of connection to other servers.
func (a *Account) PeerTraffic(kind broker.Kind) (sent, received outbox.Traffic) {
	return a.routing().PeerTraffic(delivery.Kind(kind))
}

// HasHub reports whether a hub that takes requests to hold messages can send to the account.
func (a *Account) HasHub() bool { return a.routing().HasHub() }

// FlushHubs is [Peers.Flush] for the account's leaf node connections whose other side is the hub.
func (a *Account) FlushHubs(ctx context.Context) { a.routing().FlushHubs(ctx) }

// Withdraw tells routes and gateways that a service has no interest in some of its subjects. The service still gets
// the messages that are on their way. restore announces the subjects again.
func (a *Account) Withdraw(s *broker.Service, subjects []string) (restore func()) {
	return a.routing().Withdraw(ServiceOf(s).target, subjects)
}

// PermitTrace is [delivery.Dispatcher.PermitTrace].
func (c Core) PermitTrace(connection uint64, destination string) (revoke func()) {
	return c.dispatcher.PermitTrace(connection, destination)
}

// SetChangesHandler is [delivery.Dispatcher.SetChangesHandler].
func (c Core) SetChangesHandler(handle func(*msgtrace.Trace)) { c.dispatcher.SetChangesHandler(handle) }
