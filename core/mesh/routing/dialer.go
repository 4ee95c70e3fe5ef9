package routing

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/redact"
)

const (
	defaultRoutePort = "6222"
	// quickRetries is how many lost races in a row are retried after the jitter alone.
	quickRetries = 5
	// maxRefusals is how many failed handshakes in a row end an implicit route.
	maxRefusals = 10
)

// errSelf reports that a URL leads only to this server.
var errSelf = errors.New("route to self")

// dialer keeps all connections to the server at one URL open.
type dialer struct {
	router          *Router
	url             *url.URL
	explicit        bool // configured, rather than learned by gossip
	sendCredentials bool // Options.Credentials replace those of url
	ctx             context.Context
	stop            context.CancelFunc
	wake            chan struct{}
	nameMismatches  atomic.Int32 // TLS handshakes that failed on the server name
	attempted       atomic.Bool  // its first attempt has succeeded or failed

	// Guarded by Router.mu.
	remoteID string // of the server last seen there
	gossip   peerproto.GossipMode
	urgent   bool           // the next wake is not a lost connection, and needs no delay
	poolLost bool           // the server's whole pool was lost, so other servers may have joined without hearing of it
	refusal  *recentRefusal // of the latest handshake that failed, until one succeeds or nothing listens; may be nil

	// Owned by run.
	address   string   // last dialled with success
	self      []string // addresses at which this server answered
	refusals  int      // consecutive attempts in which a handshake failed
	connector dial.Connector
}

func (r *Router) startDialerLocked(d *dialer) {
	if r.closed {
		return
	}
	d.router = r
	d.wake = make(chan struct{}, 1)
	d.ctx, d.stop = context.WithCancel(r.ctx)
	r.dialers[d] = struct{}{}
	r.reportMissingRoutesLocked()
	r.active.Go(func() {
		d.run()
		d.stop()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.dialers, d)
		r.reportMissingRoutesLocked()
	})
}

func (r *Router) wakeDialersLocked(server *remote, urgent bool) {
	for d := range r.dialers {
		if d.remoteID == server.info.ID {
			d.urgent = d.urgent || urgent
			select {
			case d.wake <- struct{}{}:
			default:
			}
		}
	}
}

// missingLocked lists the connections that a server lacks: "" for a pool connection, and dedicated accounts.
func (r *Router) missingLocked(server *remote) (missing []string) {
	if server == nil || len(server.pool) == 0 || slices.Contains(server.pool, nil) {
		missing = append(missing, "")
	}
	if server != nil && server.pooled {
		for _, name := range r.settings.Load().Accounts {
			if server.dedicated[name] == nil && !server.refused[name] {
				missing = append(missing, name)
			}
		}
	}
	return missing
}

// toOpenLocked is missingLocked without the connections that the server would still refuse as duplicates.
func (r *Router) toOpenLocked(server *remote) []string {
	if server != nil && server.awaitsFreeSlot() {
		return nil
	}
	return r.missingLocked(server)
}

func (d *dialer) run() {
	r := d.router
	dial.Loop{
		Clock:   r.clock,
		Log:     r.log,
		Policy:  func() dial.Policy { return r.settings.Load().Retry },
		Attempt: d.attempt,
		Report: func(logf dial.Logf, attempt int, err error) {
			logf("Error trying to connect to route (attempt %d): %v", attempt, err)
		},
		GiveUp: func() bool { return !d.explicit },
	}.Run(d.ctx)
}

// attempt opens the missing connections. If it gets them all, it returns when one is lost.
func (d *dialer) attempt() dial.Result {
	complete, raced, err := d.fill()
	d.attempted.Store(true)
	result := dial.Result{Jitter: dial.RetryJitter}
	switch {
	case err == errSelf:
		d.router.log.Debugf("Detected route to self, ignoring %q", redact.URL(d.url.String()))
		return dial.Result{Stop: true}
	case err != nil:
		d.forgetRefusal()
		return dial.Result{Err: err, Delay: dial.RetryDelay}
	case complete:
		d.refusals = 0
		result.Established = true
		urgent := d.awaitLoss()
		if d.explicit && !urgent {
			result.Delay = dial.RetryDelay
		}
	default:
		d.refusals++
		result.Stop = !d.explicit && d.refusals > maxRefusals
		if !raced || d.refusals > quickRetries {
			result.Delay = dial.RetryDelay
		}
	}
	return result
}

// awaitLoss waits until a connection is missing, or the dialer is stopped.
func (d *dialer) awaitLoss() (urgent bool) {
	r := d.router
	for {
		r.mu.Lock()
		missing := len(r.toOpenLocked(r.remotes[d.remoteID])) > 0
		urgent = d.urgent
		d.urgent = false
		d.gossip = peerproto.GossipDefault
		r.mu.Unlock()
		if missing {
			return urgent
		}
		select {
		case <-d.wake:
		case <-d.ctx.Done():
			return false
		}
	}
}

// fill opens the missing connections, each after the peer has confirmed the one before. It reports whether none is
// missing any more, and otherwise whether the failed handshakes look like races that a prompt retry can win.
func (d *dialer) fill() (complete, raced bool, err error) {
	r := d.router
	var failed []string
	for raced = true; ; {
		r.mu.Lock()
		server := r.remotes[d.remoteID]
		missing := r.toOpenLocked(server)
		r.mu.Unlock()
		next := slices.IndexFunc(missing, func(name string) bool { return !slices.Contains(failed, name) })
		if next < 0 {
			return len(missing) == 0, raced, nil
		}
		mismatches := d.nameMismatches.Load()
		rt, err := d.open(missing[next], server != nil)
		if err != nil {
			return false, false, err
		}
		r.mu.Lock()
		switch {
		case rt.info != nil && rt.info.ID == r.config.ServerID:
			d.self = append(d.self, d.address)
		case rt.reason != "":
			failed = append(failed, missing[next])
			raced = raced && (rt.renamed || mismatches == 0 && d.nameMismatches.Load() == 1 || mayBeRace(rt))
		}
		r.mu.Unlock()
	}
}

// mayBeRace reports whether a route was closed as a duplicate, or without a reason, after the peer's INFO.
func mayBeRace(rt *route) bool {
	return rt.info != nil &&
		slices.Contains([]peer.Reason{peer.DuplicateRoute, peer.PeerClosed, peer.ReadError, peer.WriteError}, rt.reason)
}

// open dials one connection, and waits until it is confirmed or closed. While the server has other routes, it uses the
// same address again, since the host name may stand for several servers.
func (d *dialer) open(account string, connected bool) (*route, error) {
	r := d.router
	addresses := []string{d.address}
	if !connected || d.address == "" || slices.Contains(d.self, d.address) {
		var err error
		addresses, err = d.resolve()
		if err != nil {
			return nil, err
		}
	}
	conn, address, err := d.connector.First(d.ctx, addresses, d.connect)
	if err != nil {
		return nil, err
	}
	d.address = address
	socket, err := r.config.Network.Adopt(conn)
	if err != nil {
		return nil, err
	}
	rt := r.startRoute(socket, d, account)
	if rt == nil {
		<-d.ctx.Done()
		return nil, net.ErrClosed
	}
	select {
	case <-rt.done:
		return rt, nil
	case <-d.ctx.Done():
		rt.conn.Close(peer.RouteRemoved)
		return nil, d.ctx.Err()
	}
}

// resolve returns the URL's addresses in random order, without those of this server.
func (d *dialer) resolve() ([]string, error) {
	network := d.router.config.Network.Host()
	addresses, err := dial.Resolve(d.ctx, network, d.url.Hostname(), cmp.Or(d.url.Port(), defaultRoutePort))
	if err != nil {
		return nil, err
	}
	for _, self := range d.self {
		addresses = slices.DeleteFunc(addresses, func(address string) bool { return sameMachine(self, address) })
	}
	if len(addresses) == 0 {
		return nil, errSelf
	}
	return addresses, nil
}

// sameMachine reports whether two addresses are equal, or are the IPv4 and IPv6 addresses of localhost.
func sameMachine(a, b string) bool {
	x, _ := netip.ParseAddrPort(a)
	y, _ := netip.ParseAddrPort(b)
	return a == b || x.Addr().IsLoopback() && y.Addr().IsLoopback() && x.Addr().Is4() != y.Addr().Is4()
}

func (d *dialer) connect(ctx context.Context, address string) (net.Conn, error) {
	d.router.log.Debugf("Trying to connect to route on %s (%s)", d.url.Host, address)
	return d.router.config.Network.Host().DialContext(ctx, "tcp", address)
}

// serverName returns the name that the server's certificate must have. For an IP address, each mismatch switches
// between a configured host name and the address.
func (d *dialer) serverName() string {
	return dial.ServerName(d.url.Hostname(), d.router.settings.Load().Routes, d.nameMismatches.Load()%2 == 1)
}
