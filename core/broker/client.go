package broker

import (
	"cmp"
	"crypto/tls"
	"net/netip"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/natsclient"
	"github.com/trellismq/trellis/sdk/auth"
)

// Client is one client connection. Its transport calls Ingest, Await, Missing, EndBatch and Finish from one
// goroutine; any goroutine may call the other methods.
type Client session.Conn

func (c *Client) conn() *session.Conn { return (*session.Conn)(c) }

// Conn describes a connection on a custom [Transport].
type Conn struct {
	Transport Transport
	Type      auth.ConnectionType // default STANDARD
	Remote    netip.AddrPort
}

// Attach adds a NATS client on a custom transport and sends it INFO. The transport then feeds the client, and calls
// Finish at the end. A client over the connection limit is returned too; its first Ingest returns Closed.
func (b *Broker) Attach(conn Conn) (*Client, error) {
	c, err := b.sessions.Attach(new(b.nats.Protocol(cmp.Or(conn.Type, auth.Standard))), conn.Transport, conn.Remote)
	return (*Client)(c), err
}

// Connections returns the number of client connections.
func (b *Broker) Connections() int { return b.sessions.Len() }

// Client returns the connection with an ID.
func (b *Broker) Client(id uint64) (*Client, bool) {
	c := b.sessions.Conn(id)
	return (*Client)(c), c != nil
}

// AppendClients appends the connections to list in the order of their IDs. Some may be closing.
func (b *Broker) AppendClients(list []*Client) []*Client {
	conns := b.sessions.Conns()
	list = slices.Grow(list, len(conns))
	for _, c := range conns {
		list = append(list, (*Client)(c))
	}
	return list
}

// Status tells a transport how to continue after Ingest.
type Status uint8

const (
	// More means that the unconsumed bytes must be offered again when more have arrived.
	More = Status(netio.More)
	// Parked means that the transport must call Await, and then offer the unconsumed bytes again.
	Parked = Status(netio.Parked)
	// Closed means that the connection is over. The transport calls Finish.
	Closed = Status(netio.Closed)
)

// Ingest executes the complete operations at the start of p, and returns the number of bytes consumed. The bytes must
// not change until EndBatch.
func (c *Client) Ingest(p []byte) (n int, status Status) {
	n, s := c.conn().Ingest(p)
	return n, Status(s)
}

// Await blocks after Ingest has returned Parked, until the connection can continue or is closed.
func (c *Client) Await() Status { return Status(c.conn().Await()) }

// Missing returns a lower bound for the length of the incomplete operation at the start of p.
func (c *Client) Missing(p []byte) int { return c.conn().Missing(p) }

// EndBatch writes the output that the calls of Ingest have caused.
func (c *Client) EndBatch() { c.conn().EndBatch() }

// Finish is the transport's last call, with its read error if there was one. Nothing writes to it afterwards.
func (c *Client) Finish(err error) { c.conn().Finish(err) }

// ID returns the connection ID.
func (c *Client) ID() uint64 { return c.conn().ID() }

// Remote returns the client's address, which is invalid for an in-process connection.
func (c *Client) Remote() netip.AddrPort { return c.conn().Remote() }

// Target returns the client as a receiver of messages.
func (c *Client) Target() *Target { return (*Target)(c.conn().Target()) }

// Account returns the name of the client's account.
func (c *Client) Account() string { return c.conn().Account().Name() }

// RTT returns the last round-trip time, or 0.
func (c *Client) RTT() time.Duration { return c.conn().RTT() }

// ConnectionState returns the result of the TLS handshake, or nil.
func (c *Client) ConnectionState() *tls.ConnectionState { return c.conn().TLSState() }

// Subscriptions returns the number of active subscriptions.
func (c *Client) Subscriptions() int {
	var st session.Stats
	if c.conn().Inspect(&st); !st.Stop.IsZero() {
		return 0
	}
	return st.Subscriptions
}

// String names the connection as log lines do.
func (c *Client) String() string { return c.conn().String() }

// IsOpen reports whether the connection has not been closed.
func (c *Client) IsOpen() bool { return !c.conn().IsClosed() }

// Reason returns why the connection was closed, or "" while it is open.
func (c *Client) Reason() CloseReason { return CloseReason(c.conn().Reason()) }

// Close closes the connection without an error to the client.
func (c *Client) Close(reason CloseReason) { c.conn().Close(session.Reason(reason)) }

// SendAway asks the client to move to another server, as lame duck mode does, and reports whether it can be asked.
func (c *Client) SendAway() bool { return natsclient.SendLameDuck(c.conn()) }

// Grant is a client's identity and permissions.
type Grant struct {
	Account string
	Label   string // the account's display name
	User    string // the name or key that it logged in with, never a secret
	Name    string // the user's display name, from its JWT
	// Permissions are the user's own or the account's default. Nil allows everything.
	Permissions *auth.Permissions
	Expires     time.Time // when the connection will be closed; zero for never
}

// Grant returns the client's current grant, and false before its login.
func (c *Client) Grant() (Grant, bool) {
	id, account, permissions, ok := c.conn().Grant()
	if !ok {
		return Grant{}, false
	}
	var st session.Stats
	c.conn().Inspect(&st)
	return Grant{
		Account: account.Name(), Label: account.Label(), User: st.User, Name: id.Name,
		Permissions: permissions, Expires: id.Expires,
	}, true
}

// Authorize reports whether the client may publish on a subject, or subscribe to it without a queue group. For a
// subject in a list authorize, it may block to ask the authorizers. It fails if they cannot answer.
func (c *Client) Authorize(action auth.Action, subject string) (bool, error) {
	_, _, _, loggedIn := c.conn().Grant()
	if !loggedIn {
		return false, nil
	}
	return c.conn().Authorize(action, subject, "")
}
