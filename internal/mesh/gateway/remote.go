package gateway

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

const (
	defaultPort   = "7222"
	dialTimeout   = time.Second
	retryDelay    = time.Second
	maxRetryDelay = 30 * time.Second
	maxJitter     = 100 * time.Millisecond
	// maxAddresses bounds the learned addresses of one cluster.
	maxAddresses = 1024
)

var (
	errNoAddress = errors.New("no address is known")
	errRefused   = errors.New("the handshake failed")
)

// remote is another cluster, with the goroutine that keeps the outbound connection to it open.
type remote struct {
	manager    *Manager
	name       string
	configured *Remote       // nil if the cluster was learned
	wake       chan struct{} // ends the wait between two rounds

	// Guarded by Manager.mu.
	learned []string // host:port of its servers
	link    *link    // registered, or nil

	// verifyIP makes a certificate be checked against the dialled IP address. It belongs to run.
	verifyIP bool
}

func (m *Manager) startRemoteLocked(name string, addresses []string) {
	r := &remote{manager: m, name: name, configured: m.options.Load().configured(name), wake: make(chan struct{}, 1)}
	r.addAddressesLocked(addresses)
	m.remotes[name] = r
	m.active.Go(r.run)
}

// replaceAddressesLocked takes the list that the cluster itself has sent.
func (r *remote) replaceAddressesLocked(addresses []string) {
	if len(addresses) > 0 {
		r.learned = nil
		r.addAddressesLocked(addresses)
	}
}

// addAddressesLocked ignores malformed addresses. If there are too many, the oldest go.
func (r *remote) addAddressesLocked(addresses []string) {
	for _, address := range addresses[:min(len(addresses), maxAddresses)] {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" && !slices.Contains(r.learned, address) {
			r.learned = append(r.learned, address)
		}
	}
	r.learned = r.learned[max(len(r.learned)-maxAddresses, 0):]
}

// addressesLocked returns the configured and the learned addresses, sorted.
func (r *remote) addressesLocked() []string {
	all := slices.Clone(r.learned)
	if r.configured != nil {
		for _, u := range r.configured.URLs {
			all = append(all, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort)))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (r *remote) run() {
	m := r.manager
	for failures, reconnecting := 0, false; ; {
		err := r.round()
		o, delay := m.options.Load(), time.Duration(0)
		switch {
		case m.ctx.Err() != nil:
			return
		case err == nil:
			failures = 0
			reconnecting = true
			if r.configured != nil {
				delay = retryDelay
			}
		default:
			failures++
			r.report(err, failures, reconnecting)
			if r.configured == nil && failures > o.ConnectRetries && r.forget() {
				return
			}
			delay = retryDelay
			if o.ConnectBackoff {
				delay = min(retryDelay<<min(failures-1, 5), maxRetryDelay)
			}
		}
		if !r.wait(delay) {
			return
		}
	}
}

// wait sleeps for the delay, unless the cluster shows signs of life, and then for a random time. It reports false if
// the manager is closed.
func (r *remote) wait(delay time.Duration) bool {
	m := r.manager
	if delay > 0 {
		elapsed, release := m.clock.After(delay)
		select {
		case <-elapsed:
		case <-r.wake:
		case <-m.ctx.Done():
		}
		release()
	}
	return m.clock.Sleep(m.ctx, rand.N(maxJitter))
}

// forget removes a learned cluster, unless it has an inbound connection or there is news of it.
func (r *remote) forget() bool {
	m := r.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.links {
		if l.cluster == r.name && l.info != nil {
			return false
		}
	}
	if len(r.wake) > 0 {
		return false
	}
	delete(m.remotes, r.name)
	m.log.Noticef("Forgetting the unreachable gateway %q", r.name)
	return true
}

func (r *remote) report(err error, round int, reconnecting bool) {
	o, logf := r.manager.options.Load(), r.manager.log.Debugf
	every, kind := o.ConnectErrorReports, "explicit"
	if reconnecting {
		every = o.ReconnectErrorReports
	}
	if round == 1 || round%max(every, 1) == 0 {
		logf = r.manager.log.Errorf
	}
	if r.configured == nil {
		kind = "implicit"
	}
	logf("Error connecting to %s gateway %q (attempt %d): %q", kind, r.name, round, err)
}

// round tries all addresses in random order. It returns nil when a connection that the cluster had accepted is lost.
func (r *remote) round() error {
	m := r.manager
	m.mu.Lock()
	known := r.addressesLocked()
	m.mu.Unlock()
	err := errNoAddress
	for _, i := range rand.Perm(len(known)) {
		if err = r.connect(known[i]); errors.As(err, new(x509.HostnameError)) {
			r.verifyIP = !r.verifyIP
			err = r.connect(known[i])
		}
		if err == nil || m.ctx.Err() != nil {
			break
		}
	}
	return err
}

// connect dials one address, and returns when the connection is closed.
func (r *remote) connect(address string) error {
	m := r.manager
	m.log.Debugf("Connecting to gateway %q at %q", r.name, address)
	conn, err := r.dial(address)
	if err != nil {
		return err
	}
	socket, err := m.config.Network.Adopt(conn)
	if err != nil {
		return err
	}
	l := m.startLink(socket, r.attemptAt(address))
	if l == nil {
		<-m.ctx.Done()
		return net.ErrClosed
	}
	<-l.done
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.rtt == 0 {
		return cmp.Or(l.tlsErr, errRefused)
	}
	return nil
}

// dial connects to the first of the host's IP addresses that answers. Their order is random, which spreads the
// connections over a cluster that has one name.
func (r *remote) dial(address string) (conn net.Conn, err error) {
	m := r.manager
	host, port, _ := net.SplitHostPort(address)
	ips, err := net.DefaultResolver.LookupHost(m.ctx, host)
	if err != nil {
		return nil, err
	}
	for _, i := range rand.Perm(len(ips)) {
		ctx, cancel := context.WithTimeout(m.ctx, dialTimeout)
		conn, err = m.config.Dial(ctx, net.JoinHostPort(ips[i], port))
		cancel()
		if err == nil {
			break
		}
	}
	return conn, err
}

// attemptAt chooses the credentials and the certificate name for an address. A learned address takes those of the
// cluster's configured URLs: it is usually an IP address, which certificates often lack.
func (r *remote) attemptAt(address string) *attempt {
	a := &attempt{remote: r}
	a.serverName, _, _ = net.SplitHostPort(address)
	if r.configured == nil {
		return a
	}
	for _, u := range r.configured.URLs {
		if u.User != nil && (a.user == nil || u.Host == address) {
			a.user = u.User
		}
		if !r.verifyIP && net.ParseIP(a.serverName) != nil && net.ParseIP(u.Hostname()) == nil {
			a.serverName = u.Hostname()
		}
	}
	return a
}
