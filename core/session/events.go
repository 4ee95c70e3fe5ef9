package session

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/internal/base/wait"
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
// the client has been replaced. [Manager.ReportShutdown] calls isReplaced, which may block.
func (c *Conn) DeferDisconnect(isReplaced func() (bool, error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.deferred = true
	c.mu.isReplaced = isReplaced
}

// ReportDeferred ends [Conn.DeferDisconnect]. It calls isReplaced, which may block, only if an event is due. If that
// fails, nothing is reported, and the caller can try again.
func (c *Conn) ReportDeferred(isReplaced func() (bool, error)) (err error) {
	c.mu.Lock()
	c.mu.deferred = false
	closed := c.mu.closed
	isDue := c.reportsLocked(clientevent.Disconnect)
	c.mu.Unlock()
	if !closed { // Close reports it
		return nil
	}
	replaced := false
	if isDue {
		replaced, err = isReplaced()
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reportEndLocked(c.mu.reason, replaced)
	return nil
}

func (c *Conn) reportCloseLocked() {
	if reason := c.mu.reason; !c.mu.deferred || reason == DuplicateClientID {
		c.reportDisconnectLocked(reason)
	}
}

func (c *Conn) reportDisconnectLocked(reason Reason) {
	c.reportEndLocked(reason, reason == DuplicateClientID)
}

func (c *Conn) reportEndLocked(reason Reason, replaced bool) {
	if c.reportsLocked(clientevent.Disconnect) {
		cause := c.causeLocked(reason, replaced)
		c.report(&clientevent.Event{
			Type: clientevent.Disconnect, Reason: string(reason), Cause: cause, Replaced: replaced,
		})
	}
	if c.mu.presence == connected {
		c.mu.presence = disconnected
	}
}

// NoteCause says how a client leaves, where the reason of the close that follows does not show that.
func (c *Conn) NoteCause(cause clientevent.Cause) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.closed {
		c.mu.cause = cause
	}
}

func (c *Conn) causeLocked(reason Reason, replaced bool) clientevent.Cause {
	switch {
	case c.mu.cause != "":
		return c.mu.cause
	case c.Withdrawn():
		return clientevent.UserRemoved
	case replaced:
		return clientevent.TakenOver
	}
	switch reason {
	case ClientClosed, ReadError, WriteError:
		return clientevent.SocketClosed
	case StaleConnection:
		return clientevent.KeepAlive
	case ServerShutdown:
		return clientevent.Shutdown
	case ServerLost:
		return clientevent.ServerLost
	}
	return clientevent.ClosedByServer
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
	e.Time = c.manager.clock.Now().UTC()
	if e.Type == clientevent.Disconnect && c.mu.closed { // the event may have been deferred
		e.Time = c.mu.stopped.UTC()
	}
	e.Client = c.clientIn(c.mu.eventsIn)
	c.manager.config.Dispatcher.ClientEvents().Add(e)
}

func (c *Conn) clientIn(a *delivery.Account) clientevent.Client {
	who := (*sender)(c).Identity()
	client := clientevent.Client{
		Server: c.manager.config.Dispatcher.ServerName(), Account: a.Name(), User: who.User, Address: who.Address,
		ConnectionType: string(c.connType), ConnectionID: c.ID(), ClientID: who.ClientID,
	}
	if who.ClientID == "" { // the name of an MQTT client is its client ID
		client.Name = c.describe().name
	}
	return client
}

// DisconnectingClient describes the client as its disconnect event would, or returns nil if its account has none.
func (c *Conn) DisconnectingClient() *clientevent.Client {
	a := c.source().Account()
	if a.EventTypes()&clientevent.Disconnect == 0 {
		return nil
	}
	return new(c.clientIn(a))
}

// ReportGivenUp reports the disconnect of a client whose server the cluster has given up, ahead of its close.
func (c *Conn) ReportGivenUp() { c.reportDisconnect(ServerLost) }

// ReportLost reports the disconnect of a client that another process has held, if its account still has such events.
func (m *Manager) ReportLost(client clientevent.Client) {
	d := m.config.Dispatcher
	if a := d.ActiveAccount(client.Account); a == nil || a.EventTypes()&clientevent.Disconnect == 0 {
		return
	}
	d.ClientEvents().Add(&clientevent.Event{
		Type: clientevent.Disconnect, Time: m.clock.Now().UTC(), Client: client,
		Reason: string(ServerLost), Cause: clientevent.ServerLost,
	})
}

// HasEvents reports whether the connection is the subject of client events. Any goroutine may call it.
func (c *Conn) HasEvents() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.presence != notConnected && c.mu.eventsIn.EventTypes() != 0
}

// AwaitEvents waits until an account's events so far are published. It reports false if ctx ends before that.
func (m *Manager) AwaitEvents(ctx context.Context, account string) bool {
	published := m.config.Dispatcher.ClientEvents().Published(account)
	if published == nil {
		return true
	}
	select {
	case <-published:
		return true
	case <-ctx.Done():
		return false
	}
}

// ReportShutdown publishes the disconnect of every client ahead of its close, by when no stream could store it any
// more. It waits for the events until ctx ends.
func (m *Manager) ReportShutdown(ctx context.Context) {
	m.reportedShutdown.Store(true)
	var checks sync.WaitGroup
	for _, c := range m.Conns() {
		c.reportShutdown(&checks)
	}
	checked, cancel := context.WithCancel(ctx)
	go func() {
		checks.Wait()
		cancel()
	}()
	wait.SleepOn(checked, m.clock, maxReplacementCheck)
	m.config.Dispatcher.ClientEvents().Flush(ctx)
}

// maxReplacementCheck is how long a shutdown waits to learn which clients have been replaced.
const maxReplacementCheck = 2 * time.Second

// reportShutdown reports the disconnect of an open connection. A deferred one may be what a partition has left behind,
// so it is checked first. If that fails, the event remains for [Conn.ReportDeferred].
func (c *Conn) reportShutdown(checks *sync.WaitGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isReplaced := c.mu.isReplaced
	if !c.mu.deferred || !c.reportsLocked(clientevent.Disconnect) {
		c.reportDisconnectLocked(ServerShutdown)
		return
	}
	checks.Go(func() {
		replaced, err := isReplaced()
		if err != nil {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reportEndLocked(cmp.Or(c.mu.reason, ServerShutdown), replaced)
	})
}
