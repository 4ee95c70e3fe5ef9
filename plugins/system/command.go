package system

import (
	"errors"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/session"
)

// Errors of commands. Tools depend on their exact text.
var (
	errNoConnection = errors.New("no such client or leafnode id")
	errNoClient     = errors.New("no such client id")
	errNotInformed  = errors.New("client does not support Lame Duck Mode or is not ready to receive the notification")
)

// command runs a command on the connection that the request names. An empty or malformed request gets no response.
func (s *System) command(r *request, do func(id uint64) error) {
	var asked struct {
		ID uint64 `json:"cid"`
	}
	if len(r.body) == 0 || decode(r.body, &asked) != nil {
		return
	}
	s.serve(r, func() (any, error) { return nil, do(asked.ID) })
}

// kick closes a client or a leaf node connection.
func (s *System) kick(r *request) {
	s.command(r, func(id uint64) error {
		if c, found := s.Broker.Client(id); found {
			c.Close(broker.Kicked)
			return nil
		}
		for _, l := range s.Broker.Sessions().Leafs() {
			if l.ID() == id {
				l.Disconnect(session.Kicked)
				return nil
			}
		}
		return errNoConnection
	})
}

// lameDuckClient sends a client the lame duck notification, which asks it to move to another server.
func (s *System) lameDuckClient(r *request) {
	s.command(r, func(id uint64) error {
		switch c, found := s.Broker.Client(id); {
		case !found:
			return errNoClient
		case !c.SendAway():
			return errNotInformed
		}
		return nil
	})
}

// reload reloads the configuration. It runs in the background, so that it does not delay other requests.
func (s *System) reload(r *request) {
	if r.reply == "" {
		return
	}
	selected, err := s.selected(r)
	if err != nil {
		s.respond(r, nil, err)
		return
	}
	if selected {
		s.background(func() { s.respond(r, nil, s.Reload(s.ctx)) })
	}
}
