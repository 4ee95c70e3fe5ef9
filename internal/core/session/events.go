package session

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/core/clientevent"
	"github.com/trellismq/trellis/internal/core/delivery"
)

// Reporting says who reports the client events of a protocol's connections.
type Reporting uint8

// The ways of reporting.
const (
	// ByConn reports each login, and each subscription as the connection has it.
	ByConn Reporting = iota
	// ByCodec leaves both to the codec, which calls [Conn.ReportConnect] and [Conn.ReportFilter].
	ByCodec
	// Unreported is for the server's own clients.
	Unreported
)

// maxEventWait bounds [Conn.AwaitEvents].
const maxEventWait = 250 * time.Millisecond

// loggedInAgain is the reason of the disconnect event that ends a login, if the client sends another CONNECT.
const loggedInAgain Reason = "Logged In Again"

// presence is what the client events have said of a connection. It is tracked without the option too, so that a client
// which is older than the option has its disconnect.
type presence uint8

const (
	notConnected presence = iota
	connected
	disconnected // it has no further events, unless it logs in again
)

// ReportConnect reports that the client is connected. If it has been closed meanwhile, its disconnect follows.
func (c *Conn) ReportConnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reportConnectLocked()
}

func (c *Conn) reportConnectLocked() {
	c.mu.presence = connected
	c.mu.eventsIn = c.source().Account()
	if c.reportsLocked(clientevent.Connect) {
		c.report(&clientevent.Event{Type: clientevent.Connect})
	}
	switch {
	case c.mu.closed:
		c.reportDisconnectLocked(c.mu.reason)
	case c.manager.reportedShutdown.Load():
		c.reportDisconnectLocked(ServerShutdown)
	}
}

func (c *Conn) reportDisconnect(reason Reason) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reportDisconnectLocked(reason)
}

func (c *Conn) reportDisconnectLocked(reason Reason) {
	if c.reportsLocked(clientevent.Disconnect) {
		c.report(&clientevent.Event{
			Type: clientevent.Disconnect, Reason: string(reason), Replaced: reason == DuplicateClientID,
		})
	}
	if c.mu.presence == connected {
		c.mu.presence = disconnected
	}
}

// reportSubscriptionLocked reports that a subscription has been added or removed, unless the codec does that.
func (c *Conn) reportSubscriptionLocked(t clientevent.Types, sub *delivery.Subscription) {
	if c.reporting != ByConn {
		return
	}
	if t == clientevent.Subscribe && c.mu.presence == notConnected { // without logins, a client need not send CONNECT
		c.reportConnectLocked()
	}
	if c.reportsLocked(t) {
		c.report(&clientevent.Event{Type: t, Subject: sub.Subject(), Queue: sub.Queue()})
	}
}

// ReportFilter reports that the client has subscribed to a topic filter, or unsubscribed from it. queue may be empty.
func (c *Conn) ReportFilter(t clientevent.Types, topic, subject, queue string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reportsLocked(t) {
		c.report(&clientevent.Event{Type: t, Topic: topic, Subject: subject, Queue: queue})
	}
}

func (c *Conn) reportsLocked(t clientevent.Types) bool {
	return c.mu.presence == connected && c.mu.eventsIn.EventTypes()&t != 0
}

// report describes the client in an event, and queues that. The caller holds mu, which keeps the events in order.
func (c *Conn) report(e *clientevent.Event) {
	d := c.manager.config.Dispatcher
	who := (*sender)(c).Identity()
	e.Time = c.manager.clock.Now().UTC()
	e.Server = d.ServerName()
	e.Account = c.mu.eventsIn.Name()
	e.User = who.User
	e.Address = who.Address
	e.ConnectionType = string(c.connType)
	e.ConnectionID = c.ID()
	e.ClientID = who.ClientID
	d.ClientEvents().Add(e)
}

// AwaitEvents waits briefly until the connection's events so far are published. Any goroutine may call it.
func (c *Conn) AwaitEvents() {
	m := c.manager
	if published := m.config.Dispatcher.ClientEvents().Published(c.Account().Name()); published != nil {
		m.clock.Await(maxEventWait, published, m.ctx.Done())
	}
}

// ReportShutdown publishes the disconnect of every client ahead of its close, by when no stream could store it any
// more. It waits for the events until ctx ends.
func (m *Manager) ReportShutdown(ctx context.Context) {
	m.reportedShutdown.Store(true)
	for _, c := range m.Conns() {
		c.reportDisconnect(ServerShutdown)
	}
	m.config.Dispatcher.ClientEvents().Flush(ctx)
}
