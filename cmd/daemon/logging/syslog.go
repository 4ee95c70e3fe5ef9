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

// The facilities of syslog that are used: log lines from this machine come from a
// daemon; those to a remote one are marked as nats-server marks them.
const (
	facilityKernel = 0 << 3
	facilityDaemon = 3 << 3
)

const (
	// syslogPort is where a syslog listens whose address names no port.
	syslogPort = "514"
	// syslogPatience is how long a syslog may take to accept a connection, or a
	// line.
	syslogPatience = 2 * time.Second
	// maxMessage bounds the text of a message, which has to fit into a datagram.
	maxMessage = 60 << 10
)

// syslog sends each line as a message of its own (logging, syslog).
type syslog struct {
	dial     func() (net.Conn, error)
	facility int
	host     string // where the lines come from; empty on this machine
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
		s.host, _ = os.Hostname() // without a name the line says localhost
		if s.host == "" {
			s.host = "localhost"
		}
	}
	s.dial = func() (net.Conn, error) { return dialAny(networks, at) }
	return s, s.connected()
}

// tagOf is how syslogs call the process.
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
	if _, _, err := net.SplitHostPort(at); err != nil { // such as a bracket alone, which is a host to url
		return nil, "", fmt.Errorf("error connecting to syslog: %w", err)
	}
	return networks, at, nil
}

// dialAny connects over the first network that works.
func dialAny(networks []string, addresses ...string) (net.Conn, error) {
	var failed error
	for _, address := range addresses {
		for _, network := range networks {
			conn, err := net.DialTimeout(network, address, syslogPatience)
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
	gone atomic.Bool // the other side has closed it
}

// connected makes sure that there is a connection.
func (s *syslog) connected() error {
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
		// The first line after the other side has closed would be taken and
		// lost. A read tells in time.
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

// quoted shows an error in quotes, as users of nats-server know it.
type quoted struct{ error }

func (q quoted) Error() string { return fmt.Sprintf("%q", q.error.Error()) }

func (q quoted) Unwrap() error { return q.error }

func (s *syslog) disconnect() {
	if s.conn != nil {
		// A syslog answers nothing; there is nothing to learn from its end.
		_ = s.conn.Close()
		s.conn = nil
	}
}

func (s *syslog) add(e entry, _ form) {
	text := e.escapedText(maxMessage)
	priority := s.facility | levels[e.level].severity
	if s.host == "" {
		s.pending = append(s.pending, fmt.Appendf(nil, "<%d>%s %s: %s\n", priority, e.at.Format(time.Stamp), s.tag, text))
		return
	}
	s.pending = append(s.pending, fmt.Appendf(nil, "<%d>%s %s %s: %s\n", priority, e.at.Format(time.RFC3339), s.host, s.tag, text))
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

// send sends one message, over a new connection if the old one does not take it.
// A datagram is refused because nobody took the one before it; that is no reason
// to keep this one.
func (s *syslog) send(message []byte) error {
	for again := false; ; again = true {
		if err := s.connected(); err != nil {
			return err
		}
		err := s.conn.SetWriteDeadline(time.Now().Add(syslogPatience))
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
