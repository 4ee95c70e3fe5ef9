package server

import (
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/sdk/auth"
)

// Settings are the options of the protocol. docs/reference/mqtt.md describes them.
type Settings struct {
	ConnectTimeout time.Duration // for clients that need no credentials
	// MaxSubject is the limit in bytes for the subject and the reply subject of a message together.
	MaxSubject int
	// MaxShareName is the limit in bytes for the name of a shared subscription.
	MaxShareName int

	RejectQoS2, DowngradeQoS2 bool
	StrictClientID            bool
	ShareLevel4               bool
	GenericSubackFailure      bool

	MaxSessionExpiry uint32 // seconds; 0 for no limit
	MaxKeepAlive     uint16 // seconds; 0 for no limit
	ReceiveMaximum   uint16
	InboundAliases   uint16
	OutboundAliases  uint16
	ResponseTimeout  time.Duration // 0 turns the response bridge off
}

// Server is the state that the MQTT connections of one server share. It is safe for concurrent use.
type Server struct {
	sessions *session.Manager
	state    *state.Manager
	clock    *timing.Clock
	time     *timebase.Clock
	settings Settings
	redirect atomic.Bool
	counts   counts
}

// NewServer returns the MQTT protocol for a session manager.
func NewServer(sessions *session.Manager, stored *state.Manager, settings Settings) *Server {
	clock := contract.OfSessions(sessions).Clock()
	return &Server{sessions: sessions, state: stored, clock: clock, time: timebase.Of(clock.Clock), settings: settings}
}

// Protocol returns the protocol for connections of a type.
func (s *Server) Protocol(t auth.ConnectionType) session.Protocol {
	return session.Protocol{Type: t, NewCodec: s.newCodec, Events: session.ByCodec}
}

// Redirect makes the server tell MQTT 5 clients to use another server when it closes them for a shutdown.
func (s *Server) Redirect() { s.redirect.Store(true) }

// Conns returns the MQTT connections.
func (s *Server) Conns() (conns []*session.Conn) {
	for _, conn := range s.sessions.Conns() {
		if _, ok := conn.Codec().(*codec); ok {
			conns = append(conns, conn)
		}
	}
	return conns
}
