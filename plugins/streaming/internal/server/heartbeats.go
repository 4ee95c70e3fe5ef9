package server

import (
	"fmt"
	"time"

	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/limits"
)

func (s *service) scheduleHeartbeatLocked(c *client, delay time.Duration) {
	s.timers.Arm(&c.heartbeat, delay, func(time.Time) { go s.heartbeat(c) })
}

// heartbeat checks a client, and closes it after too many failures.
func (s *service) heartbeat(c *client) {
	s.mu.Lock()
	if !s.serving || s.clients[c.ID] != c || c.awaiting {
		s.mu.Unlock()
		return
	}
	c.awaiting = true
	s.mu.Unlock()
	err := s.checkHeartbeat(c, s.HeartbeatTimeout)

	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.serving || s.clients[c.ID] != c {
		return
	}
	c.awaiting = false
	c.failures++
	if err == nil {
		c.failures = 0
	}
	c.unhealthy.Store(err != nil)
	if c.failures > s.HeartbeatFailCount {
		s.Log.Info(fmt.Sprintf("Client %q has missed %d heartbeats, and is closed", c.ID, c.failures))
		s.removeClientLocked(c, nil)
		return
	}
	s.scheduleHeartbeatLocked(c, s.HeartbeatInterval)
}

// checkHeartbeat returns an error unless a client answers in time.
func (s *service) checkHeartbeat(c *client, timeout time.Duration) error {
	if !limits.IsLiteralSubject(c.HeartbeatInbox) {
		return natsconn.ErrNoResponders
	}
	_, err := s.requester.Request(s.ctx, c.HeartbeatInbox, nil, timeout)
	return err
}

func (s *service) pingSubject() string { return s.info.Discovery + ".pings" }

// ping tells a client whether it is still registered.
func (s *service) ping(m *natsconn.Message) {
	var r pb.Ping
	if len(m.Data) == 0 || r.Unmarshal(m.Data) != nil {
		return
	}
	s.mu.Lock()
	c, serving := s.connIDs[string(r.ConnID)], s.serving
	if serving && c != nil && c.failures > 0 && !c.awaiting {
		s.scheduleHeartbeatLocked(c, 0)
	}
	s.mu.Unlock()
	var response pb.PingResponse
	if c == nil {
		response.Error = errClientReplaced.Error()
	}
	if serving {
		reply(s.requester, string(m.Reply), &response)
	}
}
