package broker

import (
	"crypto/x509"
	"iter"
	"net/netip"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// Connection is a snapshot of one client or leaf node connection, as /connz shows it.
type Connection struct {
	ID     uint64
	Kind   Kind
	Type   auth.ConnectionType
	Remote netip.AddrPort // invalid for in-process connections

	Start time.Time
	// LastActivity is when it last published, changed a subscription, or received a message.
	LastActivity time.Time
	// Stop and Reason are zero while the connection is open.
	Stop   time.Time
	Reason CloseReason

	RTT           time.Duration   // 0 until measured
	Pending       int64           // bytes that wait to be written
	In, Out       account.Traffic // from and to the client
	Stalls        int64           // times that it was stalled as a producer
	Subscriptions int             // for a closed connection, when it closed

	Name, Lang, Version string // as the client gave them

	Account string
	// User is the name or key that it logged in with, never a secret. NKey says that it is a key.
	User string
	NKey bool
	// JWT is the user's JWT and Issuer its signing key. UserName and Tags come from it. Bearer says that the JWT
	// alone is enough to log in.
	JWT, Issuer string
	Bearer      bool
	UserName    string
	Tags        []string
	// AccountLabel is the account's display name.
	AccountLabel string
	// Proxy is the public key of the trusted proxy that it came through, or "".
	Proxy string
	// DecisionWait is nil unless it waits for an authorizer, and Denials unless permissions have denied it something.
	DecisionWait *DecisionWait
	Denials      *Denials

	// TLSVersion is 0 without TLS. PeerCertificates is nil for a closed connection.
	TLSVersion, TLSCipher uint16
	TLSFirst              bool
	PeerCertificates      []*x509.Certificate

	client   *Client      // nil in a detached snapshot
	leaf     session.Leaf // of an open leaf node connection
	interest []Interested // of a detached snapshot
}

// DecisionWait is the subject for which a client waits for an authorizer, and the time so far.
type DecisionWait struct {
	Subject  string
	Duration time.Duration
}

// Denials counts a client's publishes and subscriptions that permissions have denied. The other fields describe the
// latest, whose subject is cut to 256 bytes.
type Denials struct {
	Count   int64
	Action  auth.Action
	Subject string
	Time    time.Time
}

// IsOpen reports whether the connection was open.
func (c *Connection) IsOpen() bool { return c.Stop.IsZero() }

// Interest returns the connection's current subscriptions, or its last ones, in no order.
func (c *Connection) Interest() []Interested {
	if c.client != nil {
		return c.client.interest()
	}
	if c.leaf != nil {
		return leafInterest(c.leaf)
	}
	return c.interest
}

// Phase selects open or closed connections.
type Phase uint8

// The phases, which can be combined.
const (
	OpenPhase Phase = 1 << iota
	ClosedPhase
)

// InspectConnections yields the open clients and leaf nodes, each by ID, and then the most recently closed ones. Each
// value is valid until the next and must not be changed. The iteration holds no lock and delays no connection.
func (b *Broker) InspectConnections(phases Phase) iter.Seq[*Connection] {
	return func(yield func(*Connection) bool) {
		var closed []*Connection
		conns := b.sessions.Snapshot(func() {
			if phases&ClosedPhase != 0 {
				closed = b.events.closed.all()
			}
		})
		snapshot := new(Connection)
		for _, c := range conns {
			(*Client)(c).Inspect(snapshot)
			phase := ClosedPhase
			if snapshot.IsOpen() {
				phase = OpenPhase
			}
			if phases&phase != 0 && !yield(snapshot) {
				return
			}
		}
		for _, l := range b.sessions.Leafs() {
			if c := leafSnapshot(l); phases&OpenPhase != 0 && c.IsOpen() && !yield(c) {
				return
			}
		}
		for _, c := range closed {
			if !yield(c) {
				return
			}
		}
	}
}

// Inspect fills in a snapshot of the client.
func (c *Client) Inspect(to *Connection) {
	var st session.Stats
	c.conn().Inspect(&st)
	*to = Connection{
		ID: c.ID(), Kind: KindClient, Type: c.conn().Type(), Remote: c.Remote(),
		Start: st.Start, LastActivity: st.LastActivity, Stop: st.Stop, Reason: CloseReason(st.Reason),
		RTT: c.RTT(), Pending: st.Pending, In: account.Traffic(st.In), Out: account.Traffic(st.Out),
		Stalls: st.Stalls, Subscriptions: st.Subscriptions, Name: st.Name, Lang: st.Lang, Version: st.Version,
		Account: st.Account, AccountLabel: st.AccountLabel, User: st.User, NKey: st.NKey,
		JWT: st.JWT, Issuer: st.Issuer, Bearer: st.Bearer, UserName: st.UserName, Tags: st.Tags,
		Proxy: st.Proxy, TLSFirst: st.TLSFirst, client: c,
	}
	if wait := &st.DecisionWait; wait.Subject != "" {
		to.DecisionWait = &DecisionWait{Subject: wait.Subject, Duration: wait.Duration}
	}
	if st.Denials.Count > 0 {
		to.Denials = new(Denials(st.Denials))
	}
	if state := c.ConnectionState(); state != nil {
		to.TLSVersion, to.TLSCipher, to.PeerCertificates = state.Version, state.CipherSuite, state.PeerCertificates
	}
}

// detachedSnapshot returns a snapshot that does not refer to the client.
func (c *Client) detachedSnapshot() *Connection {
	snapshot := new(Connection)
	c.Inspect(snapshot)
	snapshot.interest, snapshot.client, snapshot.PeerCertificates = c.interest(), nil, nil
	return snapshot
}

func (c *Client) interest() []Interested {
	subs := c.conn().Subscriptions()
	list := make([]Interested, len(subs))
	for i, sub := range subs {
		list[i] = inspectSubscription(sub)
	}
	return list
}
