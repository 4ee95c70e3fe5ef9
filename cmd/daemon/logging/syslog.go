package logging

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"sync/atomic"
	"time"
)

// The syslog facilities: daemon for the local syslog, and kernel for a remote one, as in nats-server.
const (
	facilityKernel = 0 << 3
	facilityDaemon = 3 << 3
)

const (
	// syslogPort is the default port of a remote syslog.
	syslogPort = "514"
	// syslogTimeout limits connecting to a syslog, and writing one line.
	syslogTimeout = 2 * time.Second
	// maxMessage bounds the text of a message, which has to fit into a datagram.
	maxMessage = 60 << 10
)

// syslog sends each line as a message of its own (logging, syslog).
type syslog struct {
	dial     func() (net.Conn, error)
	facility int
	host     string // the local host name; empty for the local syslog
	tag      string // name[pid]

	conn    *link // nil while there is none
	pending [][]byte
}

// dialRemoteSyslog connects to the syslog at an address: udp://host:port,
// tcp://host:port, unix:///path, and syslog://host:port, which means UDP.
func dialRemoteSyslog(address string, p Process) (*syslog, error) {
	networks, at, err := parseSyslog(address)
	if err != nil {
		return nil, err
	}
	s := &syslog{facility: facilityKernel, tag: tagOf(p)}
	if networks[0] == "udp" || networks[0] == "tcp" {
		s.host, _ = os.Hostname() // falls back to localhost
		if s.host == "" {
			s.host = "localhost"
		}
	}
	s.dial = func() (net.Conn, error) { return dialAny(networks, at) }
	return s, s.ensureConnected()
}

// tagOf returns the syslog tag of the process.
func tagOf(p Process) string { return fmt.Sprintf("%s[%d]", p.Name, p.PID) }

// parseSyslog reads the address of a syslog: the networks to try, and the address
// there.
func parseSyslog(address string) (networks []string, at string, err error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, "", fmt.Errorf("error connecting to syslog: %w", err)
	}
	switch u.Scheme {
	case "unix":
		return []string{"unixgram", "unix"}, u.Path, nil
	case "udp", "syslog":
		networks = []string{"udp"}
	case "tcp":
		networks = []string{"tcp"}
	default:
		return nil, "", fmt.Errorf("error invalid network type: %q", u.Scheme)
	}
	port := u.Port()
	if port == "" {
		port = syslogPort
	}
	at = net.JoinHostPort(u.Hostname(), port)
	if _, _, err := net.SplitHostPort(at); err != nil { // url.Parse accepts hosts such as a lone bracket
		return nil, "", fmt.Errorf("error connecting to syslog: %w", err)
	}
	return networks, at, nil
}

// dialAny connects over the first network that works.
func dialAny(networks []string, addresses ...string) (net.Conn, error) {
	var failed error
	for _, address := range addresses {
		for _, network := range networks {
			conn, err := net.DialTimeout(network, address, syslogTimeout)
			if err == nil {
				return conn, nil
			}
			failed = err
		}
	}
	return nil, failed
}

// link is a connection to a syslog.
type link struct {
	net.Conn
	gone atomic.Bool // closed by the peer
}

// ensureConnected dials unless the connection is open.
func (s *syslog) ensureConnected() error {
	if s.conn != nil && !s.conn.gone.Load() {
		return nil
	}
	s.disconnect()
	conn, err := s.dial()
	if err != nil {
		return fmt.Errorf("error connecting to syslog: %w", quoted{err})
	}
	s.conn = &link{Conn: conn}
	switch conn.LocalAddr().Network() {
	case "tcp", "unix":
		// The first write after the peer has closed would succeed and be lost. A read detects the close earlier.
		go s.conn.watch()
	}
	return nil
}

// watch returns when the connection is closed.
func (c *link) watch() {
	var b [1]byte
	for {
		if _, err := c.Read(b[:]); err != nil {
			c.gone.Store(true)
			return
		}
	}
}

// quoted formats an error in quotes, as nats-server does.
type quoted struct{ error }

func (q quoted) Error() string { return fmt.Sprintf("%q", q.error.Error()) }

func (q quoted) Unwrap() error { return q.error }

func (s *syslog) disconnect() {
	if s.conn != nil {
		// A syslog sends no acknowledgements, so this error says nothing about delivery.
		_ = s.conn.Close()
		s.conn = nil
	}
}

func (s *syslog) add(e entry, _ formatter) {
	text := e.escapedText(maxMessage)
	priority := s.facility | levels[e.level].severity
	if s.host == "" {
		s.pending = append(s.pending,
			fmt.Appendf(nil, "<%d>%s %s: %s\n", priority, e.at.Format(time.Stamp), s.tag, text))
		return
	}
	s.pending = append(s.pending,
		fmt.Appendf(nil, "<%d>%s %s %s: %s\n", priority, e.at.Format(time.RFC3339), s.host, s.tag, text))
}

func (s *syslog) flush() error {
	for len(s.pending) > 0 {
		if err := s.send(s.pending[0]); err != nil {
			return err
		}
		s.pending = s.pending[1:]
	}
	return nil
}

// send sends one message, and retries once on a new connection. On a datagram socket, a write error usually refers to
// the previous message.
func (s *syslog) send(message []byte) error {
	for again := false; ; again = true {
		if err := s.ensureConnected(); err != nil {
			return err
		}
		err := s.conn.SetWriteDeadline(time.Now().Add(syslogTimeout))
		if err == nil {
			_, err = s.conn.Write(message)
		}
		if err == nil {
			return nil
		}
		s.disconnect()
		if again || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}

func (s *syslog) reopen() error { return errNoFile }

func (s *syslog) close() error {
	s.disconnect()
	return nil
}
