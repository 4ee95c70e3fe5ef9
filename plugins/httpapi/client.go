package httpapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/module"
)

const (
	// clientName is the name of the API's connections in monitoring.
	clientName = "Trellis HTTP API"
	// serverTimeout bounds the wait for a login or a pong. The server's own timeouts are usually shorter.
	serverTimeout = time.Minute
	// numbersRoom is the most that a protocol line needs for its separators, and its sizes or subscription ID.
	numbersRoom = 21
)

var errClosed = failure(http.StatusServiceUnavailable, "the server has closed the caller's connection")

// client is a NATS connection of a caller. It never reconnects. It is safe for concurrent use.
type client struct {
	host        *module.Host
	nc          *nats.Conn
	pipe        *throttledConn
	id          uint64
	key         loginKey
	inboxPrefix string // as the caller has chosen it, or empty
	domain      string // of JetStream, or empty for the server's own

	alive context.Context // ends with the connection; its cause is a problem
	end   context.CancelCauseFunc
	// operations leads to sendInTurn. It has no buffer, so an operation that is given up while it waits is never sent.
	operations chan operation
	closed     chan struct{} // is closed with nc, which can still clean up after alive has ended

	subscriptions sync.Map // the *subscription values that have not ended, as keys
	buckets       sync.Map // *bucket, by name
	inbox         *inbox
}

func connect(h *module.Host, who identity) (*client, error) {
	return connectWith(h, h.ForCaller(who.caller), who)
}

func connectWith(h *module.Host, connector module.Connector, who identity) (*client, error) {
	conn, err := connector.InProcessConn()
	if err != nil {
		return nil, err
	}
	c := &client{
		host: h, pipe: &throttledConn{Conn: repairHeaders(conn)}, inboxPrefix: who.inboxPrefix, domain: who.domain,
		key: who.loginKey, operations: make(chan operation), closed: make(chan struct{}), inbox: newInbox(),
	}
	c.alive, c.end = context.WithCancelCause(context.Background())
	o := nats.GetDefaultOptions()
	o.InProcessServer = module.Connector(func() (net.Conn, error) { return c.pipe, nil })
	o.Name = clientName
	o.AllowReconnect = false
	o.Timeout = serverTimeout
	noteClosed := sync.OnceFunc(func() { close(c.closed) })
	o.ClosedCB = func(*nats.Conn) {
		c.end(errClosed)
		noteClosed()
	}
	o.AsyncErrorCB = c.handleError
	who.apply(&o)
	c.nc, err = o.Connect()
	if err == nil {
		err = c.ping() // after this, nats.go knows the user's max_payload
	}
	if err == nil {
		c.id, err = c.nc.GetClientID()
	}
	if err != nil {
		c.close()
		return nil, err
	}
	go c.sendInTurn()
	return c, nil
}

// handleError gets the server's errors in order, and before the close that follows a revocation.
func (c *client) handleError(_ *nats.Conn, overflowed *nats.Subscription, err error) {
	if hasStatus(err, http.StatusUnauthorized) {
		c.end(problemOf(err))
	}
	c.endRefusedSubscriptions(overflowed, err)
}

// fail closes the connection, and returns the reason that the server has given, if any.
func (c *client) fail() error {
	c.pipe.Close()
	c.nc.Close()
	<-c.alive.Done()
	return context.Cause(c.alive)
}

func (c *client) close() {
	c.end(errClosed)
	c.pipe.Close() // first, so that nats.go cannot block in a write
	if c.nc != nil {
		c.nc.Close()
	}
}

// grant returns the user's current identity and permissions. It is zero once the connection is closed.
func (c *client) grant() (grant broker.Grant) {
	if conn, open := c.host.Broker().Client(c.id); open {
		grant, _ = conn.Grant()
	}
	return grant
}

// isOutdated reports whether max_payload has changed since the login. nats.go enforces the limit of that time.
func (c *client) isOutdated() bool {
	conn := c.host.Broker().Sessions().Conn(c.id)
	return conn != nil && conn.NextMaxPayload() != c.nc.MaxPayload()
}

// awaitRemoval waits briefly until the server no longer counts a closed connection.
func (c *client) awaitRemoval() {
	for range 1000 {
		if _, counted := c.host.Broker().Client(c.id); !counted {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// ping returns when the server has handled all earlier operations. Otherwise it closes the connection, whose later
// errors could be taken for those of another operation.
func (c *client) ping() error {
	if err := c.nc.FlushTimeout(serverTimeout); err != nil {
		return c.fail()
	}
	return nil
}

// operation is a call of confirm.
type operation struct {
	phrase  string
	send    func() error
	outcome chan error // has room for the result
}

// confirm sends one operation, and returns when the server has accepted or refused it. A refusal contains the phrase.
// If ctx ends first, the next operation still waits for that, so that it does not take this one's refusal for its own.
func (c *client) confirm(ctx context.Context, phrase string, send func() error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	op := operation{phrase, send, make(chan error, 1)}
	select {
	case c.operations <- op:
	case <-c.closed:
		return c.fail()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-op.outcome:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// sendInTurn runs the operations one after the other, until the connection ends.
func (c *client) sendInTurn() {
	for {
		select {
		case op := <-c.operations:
			op.outcome <- c.exchange(op.phrase, op.send)
		case <-c.closed:
			return
		}
	}
}

// exchange sends an operation and a ping, and returns the outcome.
func (c *client) exchange(phrase string, send func() error) error {
	earlier := c.nc.LastError()
	err := send()
	if errors.Is(err, nats.ErrConnectionClosed) {
		return c.fail()
	}
	if err == nil {
		err = c.ping()
	}
	if err != nil {
		return err
	}
	switch latest := c.nc.LastError(); {
	case latest == earlier:
		return nil
	case strings.Contains(latest.Error(), phrase):
		return latest
	default: // it may have replaced a refusal
		return failure(http.StatusServiceUnavailable, "the outcome is unknown: %s", problemOf(latest).Detail)
	}
}

// checkLine refuses an operation whose protocol line would make the server close the connection. second is the reply
// subject or the queue group.
func (c *client) checkLine(name, second string) error {
	size := len(name) + len(second)
	if limit := int(c.host.Options().Limits.MaxControlLine) - numbersRoom; size > limit {
		return failure(http.StatusRequestURITooLong,
			"the request needs subjects of %d bytes, with its domain and inbox; max_control_line leaves room for %d",
			size, limit)
	}
	return nil
}

// publish returns when permissions and transforms have accepted a message.
func (c *client) publish(ctx context.Context, m *nats.Msg) error {
	if err := c.checkLine(m.Subject, m.Reply); err != nil {
		return err
	}
	err := c.confirm(ctx, "Violation for Publish", func() error { return c.nc.PublishMsg(m) })
	if errors.Is(err, nats.ErrMaxPayload) {
		return c.tooLarge()
	}
	return err
}

func (c *client) tooLarge() error {
	return failure(http.StatusRequestEntityTooLarge, "the message with its headers exceeds max_payload, %d bytes",
		c.nc.MaxPayload())
}
