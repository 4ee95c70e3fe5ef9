package gateway

import (
	"cmp"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/trellismq/trellis/core/mesh/dial"
)

const (
	defaultPort = "7222"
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
	// connector belongs to run too.
	connector dial.Connector
}

func (m *Manager) startRemoteLocked(name string, addresses []string) {
	r := &remote{manager: m, name: name, configured: m.options.Load().configured(name), wake: make(chan struct{}, 1)}
	if r.configured == nil {
		r.connector = dial.Patient()
	}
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
		host, _, err := net.SplitHostPort(address)
		if err == nil && host != "" && !slices.Contains(r.learned, address) {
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
	dial.Loop{
		Clock:   m.clock,
		Log:     m.log,
		Policy:  func() dial.Policy { return m.options.Load().Retry },
		Attempt: r.attempt,
		Report:  r.report,
		GiveUp:  func() bool { return r.configured == nil && r.forget() },
		Wake:    r.wake,
	}.Run(m.ctx)
}

// attempt makes one round. A learned cluster whose connection is lost is dialled again without a delay.
func (r *remote) attempt() dial.Result {
	err := r.round()
	result := dial.Result{Err: err, Established: err == nil, Jitter: dial.RetryJitter}
	if err != nil || r.configured != nil {
		result.Delay = dial.RetryDelay
	}
	return result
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

func (r *remote) report(logf dial.Logf, round int, err error) {
	kind := "explicit"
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
		err = r.connect(known[i])
		if errors.As(err, new(x509.HostnameError)) {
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
	host, port, _ := net.SplitHostPort(address)
	resolved, err := dial.Resolve(m.ctx, m.config.Network.Host(), host, port)
	if err != nil {
		return err
	}
	conn, _, err := r.connector.First(m.ctx, resolved, dial.On(m.config.Network.Host()))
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

// attemptAt chooses the credentials and the certificate name for an address. A learned address takes those of the
// cluster's configured URLs.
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
	}
	a.serverName = dial.ServerName(a.serverName, r.configured.URLs, r.verifyIP)
	return a
}
