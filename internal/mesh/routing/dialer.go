package routing

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/core/peerproto"
	"github.com/trellismq/trellis/internal/mesh/peer"
)

const (
	defaultRoutePort = "6222"
	dialTimeout      = time.Second
	retryDelay       = time.Second
	maxRetryDelay    = 30 * time.Second
	maxJitter        = 100 * time.Millisecond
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

	// Guarded by Router.mu.
	remoteID string // of the server last seen there
	gossip   peerproto.GossipMode
	urgent   bool // the next wake is not a lost connection, and needs no delay

	// Owned by run.
	address string   // last dialled with success
	self    []string // addresses at which this server answered
}

func (r *Router) startDialerLocked(d *dialer) {
	if r.closed {
		return
	}
	d.router = r
	d.wake = make(chan struct{}, 1)
	d.ctx, d.stop = context.WithCancel(r.ctx)
	r.dialers[d] = struct{}{}
	r.active.Go(func() {
		d.run()
		d.stop()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.dialers, d)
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

func (d *dialer) run() {
	r := d.router
	failures := 0
	refusals := 0
	reconnecting := false
	for {
		complete, raced, err := d.fill()
		s, delay := r.settings.Load(), rand.N(maxJitter)
		switch {
		case d.ctx.Err() != nil:
			return
		case err == errSelf:
			r.log.Debugf("Detected route to self, ignoring %q", redact.URL(d.url.String()))
			return
		case err != nil:
			failures++
			d.report(err, failures, reconnecting)
			if !d.explicit && failures > s.ConnectRetries {
				return
			}
			delay = retryDelay
			if s.ConnectBackoff {
				delay = min(retryDelay<<min(failures-1, 5), maxRetryDelay)
			}
		case complete:
			failures = 0
			refusals = 0
			reconnecting = true
			if urgent := d.awaitLoss(); d.explicit && !urgent {
				delay += retryDelay
			}
		default:
			failures = 0
			refusals++
			if !d.explicit && refusals > maxRefusals {
				return
			}
			if !raced || refusals > quickRetries {
				delay += retryDelay
			}
		}
		if !r.clock.Sleep(d.ctx, delay) {
			return
		}
	}
}

func (d *dialer) report(err error, attempt int, reconnecting bool) {
	s, logf := d.router.settings.Load(), d.router.log.Debugf
	every := s.ConnectErrorReports
	if reconnecting {
		every = s.ReconnectErrorReports
	}
	if attempt == 1 || attempt%max(every, 1) == 0 {
		logf = d.router.log.Errorf
	}
	logf("Error trying to connect to route (attempt %d): %v", attempt, err)
}

// awaitLoss waits until a connection is missing, or the dialer is stopped.
func (d *dialer) awaitLoss() (urgent bool) {
	r := d.router
	for {
		r.mu.Lock()
		missing := len(r.missingLocked(r.remotes[d.remoteID])) > 0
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
		missing := r.missingLocked(server)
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
	conn, err := d.dial(addresses)
	if err != nil {
		return nil, err
	}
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
	hosts, err := net.DefaultResolver.LookupHost(d.ctx, d.url.Hostname())
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, i := range rand.Perm(len(hosts)) {
		address := net.JoinHostPort(hosts[i], cmp.Or(d.url.Port(), defaultRoutePort))
		if !slices.ContainsFunc(d.self, func(self string) bool { return sameMachine(self, address) }) {
			addresses = append(addresses, address)
		}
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

// dial connects to the first address that answers.
func (d *dialer) dial(addresses []string) (conn net.Conn, err error) {
	for _, address := range addresses {
		d.router.log.Debugf("Trying to connect to route on %s (%s)", d.url.Host, address)
		ctx, cancel := context.WithTimeout(d.ctx, dialTimeout)
		conn, err = d.router.config.Dial(ctx, address)
		cancel()
		if err == nil {
			d.address = address
			break
		}
	}
	return conn, err
}

// serverName returns the name that the server's certificate must have. Gossip gives IP addresses, which certificates
// often lack, so for these it alternates with the first host name among the configured routes.
func (d *dialer) serverName() string {
	host := d.url.Hostname()
	if net.ParseIP(host) == nil || d.nameMismatches.Load()%2 == 1 {
		return host
	}
	for _, u := range d.router.settings.Load().Routes {
		if net.ParseIP(u.Hostname()) == nil {
			return u.Hostname()
		}
	}
	return host
}
