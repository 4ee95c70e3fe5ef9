package userconn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/host/jsclient/refusal"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// Name is the name of these connections in monitoring.
	Name = reserved.ConsoleName
	// timeout bounds the login, and the wait for a response.
	timeout = 20 * time.Second
)

// ErrClosed means that the server or the session has closed the connection.
var ErrClosed = errors.New("the connection is closed")

// Credentials are what a client would send in CONNECT.
type Credentials struct {
	User, Password, Token string
	// Sign signs the server's nonce. It is called only with a JWT or an NKey.
	JWT, NKey string
	Sign      func(nonce []byte) ([]byte, error)
	// InboxPrefix replaces _INBOX, unless it is empty.
	InboxPrefix string
	// Domain is the JetStream domain that requests go to. If it is empty, they go to the server's own.
	Domain string
}

// Conn is a connection that has logged in. It never reconnects. It is safe for concurrent use.
type Conn struct {
	nc     *nats.Conn
	pipe   net.Conn
	alive  context.Context // ends with the connection
	inbox  string          // the prefix of all reply subjects, with its final dot
	domain string
	// replies ends when responses can no longer arrive.
	replies context.Context
	// sending is held exclusively by Publish, so that no request causes an error meanwhile.
	sending  sync.RWMutex
	watchers refusal.Watchers
	isDenied func(operation string) bool // see SkipViews

	mu          sync.Mutex
	waiting     map[string]chan *nats.Msg // by reply subject; guarded by mu
	lastRequest uint64                    // guarded by mu
}

// openPipe gives nats.go a connection that exists already.
type openPipe struct{ conn net.Conn }

// InProcessConn implements nats.InProcessConnProvider.
func (p openPipe) InProcessConn() (net.Conn, error) { return p.conn, nil }

// Open logs in on a connection to the server, which it closes on failure.
func Open(pipe net.Conn, credentials Credentials) (*Conn, error) {
	alive, end := context.WithCancelCause(context.Background())
	c := &Conn{pipe: pipe, alive: alive, waiting: make(map[string]chan *nats.Msg), domain: credentials.Domain}
	c.isDenied = func(string) bool { return false }
	o := nats.GetDefaultOptions()
	o.InProcessServer = openPipe{pipe}
	o.Name = Name
	o.AllowReconnect = false
	o.Timeout = timeout
	o.SubChanLen = maxQueuedMessages
	o.ClosedCB = func(*nats.Conn) { end(ErrClosed) }
	o.AsyncErrorCB = c.watchers.Report
	credentials.apply(&o)
	var err error
	c.nc, err = o.Connect()
	if err == nil {
		err = c.subscribeInbox()
	}
	if err != nil {
		c.Close()
		end(ErrClosed)
		return nil, err
	}
	return c, nil
}

func (c *Credentials) apply(o *nats.Options) {
	o.User = c.User
	o.Password = c.Password
	o.Token = c.Token
	o.InboxPrefix = c.InboxPrefix
	switch {
	case c.JWT != "":
		o.UserJWT = func() (string, error) { return c.JWT, nil }
		o.SignatureCB = c.Sign
	case c.NKey != "":
		o.Nkey = c.NKey
		o.SignatureCB = c.Sign
	}
}

func (c *Conn) subscribeInbox() error {
	c.inbox = c.nc.NewInbox() + "."
	c.replies, _ = c.watch(c.alive, subscriptionTo(c.inbox+"*")) // it lasts as long as the connection
	if _, err := c.nc.Subscribe(c.inbox+"*", c.dispatchReply); err != nil {
		return fmt.Errorf("subscribing to the inbox: %w", err)
	}
	return c.nc.FlushTimeout(timeout) // after this, the client knows the user's max_payload
}

// Context ends when the connection is closed, by either side.
func (c *Conn) Context() context.Context { return c.alive }

// Domain returns the JetStream domain that the user has chosen, or "".
func (c *Conn) Domain() string { return c.domain }

// APISubject returns the subject of an operation of the JetStream API, in the chosen domain.
func (c *Conn) APISubject(operation string) string { return api.Subject(c.domain, operation) }

// NATS returns the underlying connection.
func (c *Conn) NATS() *nats.Conn { return c.nc }

// Close closes the connection without waiting for the server.
func (c *Conn) Close() {
	_ = c.pipe.Close() // first, so that nats.go cannot block in a write
	if c.nc != nil {
		c.nc.Close()
	}
}
