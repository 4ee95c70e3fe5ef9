package natsclient

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// Settings are the options of the NATS client protocol. A reload replaces them as a whole.
type Settings struct {
	// Info holds the members of INFO that depend neither on the connection nor on the state of the server. A zero
	// port stands for that of the listener.
	Info Info
	// TLS is the configuration of the listener, or nil.
	TLS *session.TLS
	// HideAuth omits auth_required from the greeting, because clients without credentials are admitted.
	HideAuth bool
	// HideClientIP omits client_ip from the greeting, because it precedes the PROXY header.
	HideClientIP bool

	MaxControlLine int // bytes
	MaxConnectLine int // bytes; 0 means MaxControlLine
	PingInterval   time.Duration
	PingMax        int

	MaxTracedPayload int  // bytes of a payload in the trace log; 0 for all
	TraceHeaders     bool // the trace log shows headers instead of payloads
}

// Server is the state that the NATS connections of one server share. It is safe for concurrent use.
type Server struct {
	sessions *session.Manager
	clock    *timing.Clock
	settings atomic.Pointer[Settings]
	port     atomic.Int32
	stale    *atomic.Int64   // shared with derived servers
	adjust   func(*Settings) // nil unless the server is derived

	mu                 sync.Mutex
	ownURLs, otherURLs []string
	lameDuck           bool // ownURLs are no longer offered
	derived            []*Server
}

// NewServer returns the NATS protocol for a session manager.
func NewServer(sessions *session.Manager, settings Settings) *Server {
	s := &Server{sessions: sessions, clock: sessions.Dispatcher().Clock(), stale: new(atomic.Int64)}
	s.settings.Store(&settings)
	return s
}

// Derive returns the protocol for another listener, with its own port and URLs. It follows the settings of s, as
// changed by adjust. It must not run concurrently with Reload.
func (s *Server) Derive(adjust func(*Settings)) *Server {
	settings := *s.settings.Load()
	adjust(&settings)
	d := NewServer(s.sessions, settings)
	d.stale, d.adjust = s.stale, adjust
	s.mu.Lock()
	defer s.mu.Unlock()
	s.derived = append(s.derived, d)
	return d
}

// Protocol returns the protocol for connections of a type.
func (s *Server) Protocol(t auth.ConnectionType) session.Protocol {
	return session.Protocol{Type: t, NewCodec: s.newCodec}
}

// PipeProtocol is Protocol for connections in memory. Their INFO never asks for TLS.
func (s *Server) PipeProtocol(t auth.ConnectionType) session.Protocol {
	return session.Protocol{Type: t, NewCodec: func(conn *session.Conn) session.Codec {
		c := s.newCodec(conn).(*codec)
		c.piped = true
		return c
	}}
}

// Settings returns the current settings, which the caller must not change.
func (s *Server) Settings() *Settings { return s.settings.Load() }

// Reload replaces the settings. A new ping interval starts at a random time for each connection.
func (s *Server) Reload(settings Settings) {
	if s.adjust != nil {
		s.adjust(&settings)
	}
	for _, d := range s.derivedServers() {
		d.Reload(settings)
	}
	if old := s.settings.Swap(&settings); old.PingInterval != settings.PingInterval {
		s.eachCodec(func(c *codec) { c.schedulePing(rand.N(settings.PingInterval) + 1) })
	}
}

func (s *Server) derivedServers() []*Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.derived
}

// Port returns the port of the listener.
func (s *Server) Port() int { return int(s.port.Load()) }

// SetPort records the port of the listener.
func (s *Server) SetPort(port int) { s.port.Store(int32(port)) }

// StaleConnections returns the number of connections that were closed for not answering PING.
func (s *Server) StaleConnections() int64 { return s.stale.Load() }

// SetConnectURLs replaces the client URLs of this server and of the others in its cluster, and sends them to clients.
func (s *Server) SetConnectURLs(own, others []string) {
	s.mu.Lock()
	s.ownURLs, s.otherURLs = slices.Clone(own), slices.Clone(others)
	s.mu.Unlock()
	s.eachCodec((*codec).updateInfo)
}

// AnnounceLameDuck asks every client to move to another server. From then on, INFO lists only the other servers.
func (s *Server) AnnounceLameDuck() {
	s.mu.Lock()
	s.lameDuck = true
	s.mu.Unlock()
	s.eachCodec(func(c *codec) { c.announceLameDuck() })
	for _, d := range s.derivedServers() {
		d.AnnounceLameDuck()
	}
}

// SendLameDuck asks one client to move to another server, and reports whether its protocol allows that.
func SendLameDuck(conn *session.Conn) bool {
	c, ok := conn.Codec().(*codec)
	return ok && c.announceLameDuck()
}

func (s *Server) eachCodec(do func(*codec)) {
	for _, conn := range s.sessions.Conns() {
		if c, ok := conn.Codec().(*codec); ok && c.server == s {
			do(c)
		}
	}
}
