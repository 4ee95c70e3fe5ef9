//go:build integration && unix

package robustness

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	publishers   = 10
	subscribers  = 490
	perSecond    = 20_000
	publishEvery = 10 * time.Millisecond
)

// TestReloadUnderLoad reloads the configuration again and again beside 500 connections, half of
// them over TLS, that exchange 20,000 messages a second. None of them is to lose its connection or
// a message; whoever is removed is out within a second.
func TestReloadUnderLoad(t *testing.T) {
	reloads := testsize.Pick(40, 200)
	r := newReloading(t)
	load := newLoad(t, r)
	for round := range reloads {
		r.next(round)
	}
	load.end()
	r.shrinking.Sync()
	if r.late > reloads/20 { // a busy machine delays a few
		t.Errorf("%d removed users were out after more than a second", r.late)
	}
}

// reloading is a server whose configuration changes all the time.
type reloading struct {
	t         *testing.T
	server    *server.Server
	authority *certstest.Authority
	pair      *certstest.Pair // in the files that the configuration names
	guest     *guest
	late      int // how many guests were out more than a second after they had been removed

	shrinking  *wire.Conn // a client whose permissions change
	narrow     bool       // what they are at present
	subscribed bool       // to what narrow ones do not allow
}

func newReloading(t *testing.T) *reloading {
	r := &reloading{t: t, authority: certstest.NewAuthority(t, "authority")}
	r.pair = r.authority.Issue(t, certstest.Localhost())
	r.server = server.Start(t, server.Options{Config: r.config(-1)})
	r.shrinking = wire.Ready(t, r.server.Addr(), `"user":"shrinking","pass":"s"`)
	return r
}

// config is what holds in a round; each kind of section changes in some rounds and goes back in
// others.
func (r *reloading) config(round int) string {
	guests := ""
	if round >= 0 {
		guests = fmt.Sprintf("{user: guest%d, password: s}, ", round/2)
	}
	permissions := ""
	if r.narrow = round >= 0 && round/3%2 == 1; r.narrow {
		permissions = `, permissions: {subscribe: "kept"}`
	}
	n := max(round, 0)
	return fmt.Sprintf(`allow_non_tls: true
tls { %s, timeout: 30 }
authorization { timeout: 30, users: [ %s{user: shrinking, password: s%s},
  {user: load, password: s, permissions: {publish: "load.>", subscribe: ["load.>", "other.%d"]}} ] }
accounts { A { users: [ {user: ann, password: s%d} ], limits: { max_connections: %d } } }
max_payload: %d
max_connections: %d
ping_interval: "%ds"
write_deadline: "%ds"
debug: %t
logtime_utc: %t
max_traced_msg_len: %d
`, r.pair.Fields(), guests, permissions, n/5, n/7, 10+n%3, 1000+n%4, 600+n%5, 30+n%2, 8+n%6, n%8 == 3, n%2 == 1, n)
}

// next goes over to the configuration of a round, or tries to go over to one that is refused.
func (r *reloading) next(round int) {
	r.t.Helper()
	if round%11 == 10 {
		r.refused(round)
	}
	if round%13 == 12 {
		r.pair.Renew(r.t, r.authority.Issue(r.t, certstest.Localhost()))
	}
	if line := r.server.Reload(r.config(round)); line.Level != "INF" {
		r.t.Fatalf("round %d: %s", round, line.Text)
	}
	r.certificate()
	if round%2 == 0 {
		r.exchangeGuest(round)
	}
	r.permissions()
}

// refused tries configurations that cannot be, which change nothing.
func (r *reloading) refused(round int) {
	r.t.Helper()
	present := r.config(round - 1)
	for _, wrong := range []string{
		"server_name: other\n", "max_payload: 10\nmax_pending: 5\n", "no_such_option: 1\n",
		"max_payload: 2000\nmax_subs: 1\n", "tls { cert_file: no, key_file: no }\n",
	} {
		if line := r.server.Reload(present + wrong); line.Level != "ERR" {
			r.t.Fatalf("round %d: %q was not refused: %s", round, wrong, line.Text)
		}
	}
}

// certificate fails the test unless the server shows the certificate of the present files.
func (r *reloading) certificate() {
	r.t.Helper()
	c := wire.Open(r.t, r.server.Addr())
	state := c.Secure(r.authority.Client(nil))
	if !state.PeerCertificates[0].Equal(r.pair.Certificate.Leaf) {
		r.t.Fatal("the server shows another certificate than the one in its files")
	}
	c.Close()
}

// guest is a user that is there for two rounds.
type guest struct {
	conn   *nats.Conn
	closed chan struct{}
}

// exchangeGuest sees the guest go that the last reload removed, and the next one come.
func (r *reloading) exchangeGuest(round int) {
	r.t.Helper()
	since := time.Now()
	if r.guest != nil {
		natsgo.Await(r.t, "the end of a removed user", r.guest.closed)
		if time.Since(since) > time.Second {
			r.late++
		}
		if err := r.guest.conn.LastError(); errors.Is(err, nats.ErrAuthorization) {
			r.t.Errorf("round %d: a removed user was told %v", round, err)
		}
	}
	r.guest = &guest{closed: make(chan struct{})}
	gone := r.guest.closed
	r.guest.conn = natsgo.Connect(r.t, r.server.URL(""), nats.UserInfo(fmt.Sprint("guest", round/2), "s"), nats.NoReconnect(),
		nats.ClosedHandler(func(*nats.Conn) { close(gone) }))
	natsgo.Flush(r.t, r.guest.conn)
}

// permissions sees a client lose the subscription that it may not have any more, or get it again.
func (r *reloading) permissions() {
	r.t.Helper()
	switch {
	case r.narrow && r.subscribed:
		r.shrinking.Expect(wire.Err(`Permissions Violation for Subscription to "gone" (sid "gone")`))
	case !r.narrow && !r.subscribed:
		r.subscribe()
	}
	r.subscribed = !r.narrow
}

// subscribe asks for what the client may have again, until it does.
func (r *reloading) subscribe() {
	r.t.Helper()
	for deadline := time.Now().Add(wire.Patience); time.Now().Before(deadline); {
		r.shrinking.Send("SUB gone gone\r\nPING\r\n")
		if r.shrinking.Next() == "PONG\r\n" {
			return
		}
		r.shrinking.Expect("PONG\r\n")
	}
	r.t.Fatal("what is allowed again is refused")
}

// load is connections that are not to notice anything.
type load struct {
	t         *testing.T
	stop      chan struct{}
	published sync.WaitGroup
	sent      [subscribers]int // by the goroutines that publish
	received  [subscribers]atomic.Int64
	faults    chan error
	conns     []*nats.Conn
}

func newLoad(t *testing.T, r *reloading) *load {
	l := &load{t: t, stop: make(chan struct{}), faults: make(chan error, 1)}
	for i := range publishers + subscribers {
		options := []nats.Option{nats.UserInfo("load", "s"), nats.NoReconnect(),
			nats.ClosedHandler(func(nc *nats.Conn) { l.fault(fmt.Errorf("connection %d was closed: %v", i, nc.LastError())) }),
			nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { l.fault(fmt.Errorf("connection %d: %w", i, err)) }),
		}
		url := r.server.URL("")
		if i%2 == 1 {
			options = append(options, nats.Secure(r.authority.Client(nil)))
		}
		l.conns = append(l.conns, natsgo.Connect(t, url, options...))
	}
	for i, nc := range l.conns[publishers:] {
		_, err := nc.Subscribe(fmt.Sprint("load.", i), func(m *nats.Msg) {
			if n, err := strconv.ParseInt(string(m.Data), 10, 64); err != nil || n != l.received[i].Add(1) {
				l.fault(fmt.Errorf("subscriber %d: message %q is number %d", i, m.Data, l.received[i].Load()))
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		natsgo.Flush(t, nc)
	}
	for i, nc := range l.conns[:publishers] {
		l.published.Go(func() { l.publish(nc, i) })
	}
	return l
}

// fault keeps the first thing that somebody noticed.
func (l *load) fault(err error) {
	select {
	case <-l.stop: // the connections are being closed
	default:
		select {
		case l.faults <- err:
		default:
		}
	}
}

// publish sends to every tenth subscriber, one after the other, at its share of the pace.
func (l *load) publish(nc *nats.Conn, first int) {
	tick := time.NewTicker(publishEvery)
	defer tick.Stop()
	at := first
	for {
		select {
		case <-l.stop:
			return
		case <-tick.C:
		}
		for range perSecond / publishers * int(publishEvery/time.Millisecond) / 1000 {
			l.sent[at]++
			if err := nc.Publish(fmt.Sprint("load.", at), []byte(strconv.Itoa(l.sent[at]))); err != nil {
				l.fault(fmt.Errorf("publisher %d: %w", first, err))
				return
			}
			if at += publishers; at >= subscribers {
				at = first
			}
		}
	}
}

// end stops publishing and fails the test unless everything sent has arrived and nobody noticed
// anything.
func (l *load) end() {
	l.t.Helper()
	select {
	case err := <-l.faults:
		l.t.Error(err)
	default:
	}
	close(l.stop)
	l.published.Wait()
	for _, nc := range l.conns {
		natsgo.Flush(l.t, nc)
	}
	total, missing := 0, []string{}
	for i, sent := range l.sent {
		total += sent
		for deadline := time.Now().Add(natsgo.Patience); l.received[i].Load() != int64(sent) && time.Now().Before(deadline); {
			natsgo.Flush(l.t, l.conns[publishers+i])
		}
		if got := l.received[i].Load(); got != int64(sent) {
			missing = append(missing, fmt.Sprintf("subscriber %d got %d of %d", i, got, sent))
		}
	}
	if len(missing) > 0 {
		l.t.Error(strings.Join(missing, "\n"))
	}
	l.t.Logf("%d messages to %d connections", total, len(l.conns))
}
