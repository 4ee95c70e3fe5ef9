package leaf

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
)

// maxLearnedURLs bounds the addresses that are taken from INFO.
const maxLearnedURLs = 256

// dialer keeps the connection to one remote open.
type dialer struct {
	manager        *Manager
	remote         atomic.Pointer[Remote]
	ctx            context.Context
	stop           context.CancelFunc
	nameMismatches atomic.Int32 // TLS handshakes that failed on the server name
	separate       atomic.Bool  // the last connection did not extend the JetStream domain
	// failingSince is the time of the first failed attempt since the last connection, or nil.
	failingSince atomic.Pointer[time.Time]

	mu         sync.Mutex
	configured []*url.URL // in the order in which they are tried
	learned    []*url.URL
	last       string // the host that was tried last
	failure    string // why there is no connection
}

// reloadDialersLocked starts the added remotes, and stops and closes the removed and changed ones.
func (m *Manager) reloadDialersLocked(remotes []Remote) {
	added := slices.Clone(remotes)
	for d := range m.dialers {
		old := d.remote.Load()
		i := slices.IndexFunc(added, func(r Remote) bool { return sameRemote(*old, r) })
		if i < 0 {
			m.log.Noticef("Reloaded: LeafNode Remote %s removed", old.Name)
			d.stop()
			delete(m.dialers, d)
			continue
		}
		d.setRemote(added[i])
		for l := range m.links {
			if l.dialer == d {
				l.changeCompression(old.Compression, added[i].Compression)
			}
		}
		added = slices.Delete(added, i, i+1)
	}
	for _, r := range added {
		if m.closed {
			return
		}
		d := &dialer{manager: m, failure: "not dialled yet"}
		d.setRemote(r)
		d.ctx, d.stop = context.WithCancel(m.ctx)
		m.dialers[d] = struct{}{}
		m.active.Go(d.run)
	}
}

// setRemote applies the settings of a remote to the next attempts.
func (d *dialer) setRemote(r Remote) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.remote.Swap(&r)
	if old != nil && old.Shuffle == r.Shuffle {
		return
	}
	d.configured = slices.Clone(r.URLs)
	if r.Shuffle {
		rand.Shuffle(len(d.configured), reflect.Swapper(d.configured))
	}
}

// sameRemote reports whether a connection to a serves b too.
func sameRemote(a, b Remote) bool {
	for _, r := range []*Remote{&a, &b} {
		r.TLS = nil
		r.Proxy = nil
		r.Compression = peerproto.Compression{}
		r.DialTimeout = 0
		r.InfoTimeout = 0
		r.Shuffle = false
		r.Migrate = false
		r.MigrateDelay = 0
	}
	return reflect.DeepEqual(a, b)
}

func (d *dialer) run() {
	m := d.manager
	var u *url.URL // of the current attempt
	m.sessions.Network().AwaitRelease(d.ctx, "leafnode")
	dial.Loop{
		Clock:  m.clock,
		Log:    m.log,
		Policy: func() dial.Policy { return m.options.Load().Retry },
		Attempt: func() dial.Result {
			u = d.nextURL()
			return d.attempt(u)
		},
		Report: func(logf dial.Logf, attempt int, err error) {
			logf("Error trying to connect as leafnode to remote server %q (attempt %d): %v", u.Host, attempt, err)
		},
	}.Run(d.ctx)
}

// attempt connects to a URL, and records why that has failed or the connection has ended.
func (d *dialer) attempt(u *url.URL) dial.Result {
	m := d.manager
	l, err := d.open(u)
	if l == nil || l.state.Load() == nil {
		d.failingSince.CompareAndSwap(nil, new(m.clock.Now()))
	}
	delay := m.options.Load().Reconnect
	if err != nil {
		d.setFailure(fmt.Sprintf("%s: %v", u.Host, err))
		return dial.Result{Err: err, Delay: delay, Jitter: delay}
	}
	d.setFailure(fmt.Sprintf("%s: %s", u.Host, l.ended.Load().reason))
	return dial.Result{Established: true, Delay: delay + time.Duration(l.pause.Load())}
}

func (d *dialer) setFailure(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failure = text
}

// open dials a URL, and returns the connection once it has ended.
func (d *dialer) open(u *url.URL) (*link, error) {
	m := d.manager
	n := &negotiation{remote: d.remote.Load(), url: u}
	err := m.config.LoadAccount(d.ctx, n.remote.Account)
	if err == nil {
		n.account, err = m.sessions.Dispatcher().Account(n.remote.Account)
	}
	if err == nil {
		n.credentials, err = loadCredentials(n.remote, u)
	}
	if err != nil {
		return nil, err
	}
	conn, err := d.connect(n.remote, u.Host)
	if err != nil {
		return nil, err
	}
	socket, err := m.sessions.Network().Adopt(conn)
	if err != nil {
		return nil, err
	}
	var ws *webSocket
	if isWebSocket(u) {
		ws, err = d.upgrade(socket, n.remote, u)
		if err != nil {
			socket.Close()
			return nil, err
		}
	}
	l := m.startLink(socket, ws, d, peer.Config{Solicited: true, ToHub: !d.remote.Load().Hub, TLS: true})
	if l == nil {
		return nil, net.ErrClosed
	}
	l.negotiation = n
	go l.solicit(socket)
	defer context.AfterFunc(d.ctx, func() { l.conn.Close(peer.PeerClosed) })()
	<-l.conn.Released()
	return l, nil
}

func (d *dialer) connect(r *Remote, address string) (net.Conn, error) {
	m := d.manager
	m.log.Debugf("Trying to connect as leafnode to remote server on %q", address)
	if r.Proxy != nil {
		return r.Proxy.tunnel(d.ctx, dial.On(m.config.Sessions.Network().Host()), address, r.DialTimeout)
	}
	ctx, cancel := context.WithTimeout(d.ctx, r.DialTimeout)
	defer cancel()
	return m.config.Sessions.Network().Host().DialContext(ctx, "tcp", address)
}

// nextURL returns the next URL in rotation. Discovered URLs precede configured ones.
func (d *dialer) nextURL() *url.URL {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := slices.Concat(d.learned, d.configured)
	last := -1
	for i, u := range all {
		if u.Host == d.last {
			last = i
		}
	}
	u := all[(last+1)%len(all)]
	d.last = u.Host
	return u
}

// learn replaces the learned addresses. They get the scheme and the credentials of the URL that led to them.
func (d *dialer) learn(info *peerproto.LeafInfo, from *url.URL) {
	addresses := info.LeafNodeURLs
	if isWebSocket(from) {
		addresses = info.WebSocketURLs
	}
	if !d.remote.Load().Discover || len(addresses) == 0 {
		return
	}
	var learned []*url.URL
	for _, address := range addresses[:min(len(addresses), maxLearnedURLs)] {
		same := func(u *url.URL) bool { return u.Host == address }
		if _, _, err := net.SplitHostPort(address); err == nil &&
			!slices.ContainsFunc(d.remote.Load().URLs, same) && !slices.ContainsFunc(learned, same) {
			learned = append(learned, &url.URL{Scheme: from.Scheme, User: from.User, Host: address})
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.learned = learned
}

// connectTLS runs the client side of a TLS handshake. For an IP address, each name mismatch switches between a
// configured host name and the address.
func (d *dialer) connectTLS(socket *netio.Conn, r *Remote, u *url.URL) (*tls.Conn, error) {
	config, timeout := &tls.Config{MinVersion: tls.VersionTLS12}, r.answerTimeout()
	if t := r.TLS; t != nil {
		config = t.Config.Clone()
		timeout = t.Timeout
	}
	config.ServerName = dial.ServerName(u.Hostname(), r.URLs, d.nameMismatches.Load()%2 == 1)
	conn, err := socket.ConnectTLS(config, timeout)
	if errors.As(err, new(x509.HostnameError)) {
		d.nameMismatches.Add(1)
	}
	return conn, err
}
