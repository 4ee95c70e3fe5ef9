package session

import (
	"context"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/clientevent"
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

// DeferDisconnect leaves the disconnect event to [Conn.ReportDeferred], unless the reason of the close says whether
// the client has been replaced.
func (c *Conn) DeferDisconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.deferred = true
}

// ReportDeferred ends [Conn.DeferDisconnect]. It calls isReplaced, which may block, only if an event is due.
func (c *Conn) ReportDeferred(isReplaced func() bool) {
	c.mu.Lock()
	c.mu.deferred = false
	closed := c.mu.closed
	isDue := c.reportsLocked(clientevent.Disconnect)
	c.mu.Unlock()
	if !closed { // Close reports it
		return
	}
	replaced := isDue && isReplaced()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reportEndLocked(c.mu.reason, replaced)
}

func (c *Conn) reportCloseLocked() {
	if reason := c.mu.reason; !c.mu.deferred || reason == DuplicateClientID || reason == ServerShutdown {
		c.reportDisconnectLocked(reason)
	}
}

func (c *Conn) reportDisconnectLocked(reason Reason) {
	c.reportEndLocked(reason, reason == DuplicateClientID)
}

func (c *Conn) reportEndLocked(reason Reason, replaced bool) {
	if c.reportsLocked(clientevent.Disconnect) {
		c.report(&clientevent.Event{Type: clientevent.Disconnect, Reason: string(reason), Replaced: replaced})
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

// HasEvents reports whether the connection is the subject of client events. Any goroutine may call it.
func (c *Conn) HasEvents() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.presence != notConnected && c.mu.eventsIn.EventTypes() != 0
}

// AwaitEvents waits until the connection's events so far are published, or ctx ends. Any goroutine may call it.
func (c *Conn) AwaitEvents(ctx context.Context) {
	published := c.manager.config.Dispatcher.ClientEvents().Published(c.Account().Name())
	if published == nil {
		return
	}
	select {
	case <-published:
	case <-ctx.Done():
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
