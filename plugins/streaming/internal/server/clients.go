package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"
	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
)

const (
	protocolVersion = 1
	// probeTimeout is how long a registered client has to answer when another one connects with its ID.
	probeTimeout = 500 * time.Millisecond
	// discoveryTimeout is how long a starting server looks for another one with its cluster ID.
	discoveryTimeout = 250 * time.Millisecond
	// maxDeferredBytes bounds the requests that wait for one probe.
	maxDeferredBytes = 8 << 20
	// maxInbox bounds the length of a client's inbox in bytes. It must fit the control line of other servers.
	maxInbox = 1024
)

// client is a registered client. The service's lock guards its fields, except unhealthy.
type client struct {
	registry.Client
	subscriptions []*channel.Subscription

	heartbeat clock.Timer
	awaiting  bool // the answer to a heartbeat
	failures  int  // of consecutive heartbeats
	unhealthy atomic.Bool
}

// probe is a running check whether a registered client is still there.
type probe struct {
	deferred []*natsconn.Message
	bytes    int
}

func validClientID(id string) bool {
	return id != "" && !strings.ContainsFunc(id, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
	})
}

// checkInbox refuses a subject that a client may not have the server send to.
func checkInbox(inbox string) error {
	switch {
	case len(inbox) > maxInbox:
		return fmt.Errorf("an inbox of %d bytes exceeds the limit of %d", len(inbox), maxInbox)
	case natsconn.Reserved(inbox):
		return fmt.Errorf("the inbox %q is a subject of the server", inbox)
	}
	return nil
}

func (s *service) connectLocked(m *natsconn.Message) {
	r, replyTo := new(pb.ConnectRequest), string(m.Reply)
	switch err := r.Unmarshal(m.Data); {
	case err != nil || r.HeartbeatInbox == "":
		s.refuseConnect(replyTo, errInvalidConnect)
	case !validClientID(r.ClientID):
		s.refuseConnect(replyTo, errInvalidClientID)
	case checkInbox(r.HeartbeatInbox) != nil:
		s.refuseConnect(replyTo, fmt.Errorf("%w: %w", errInvalidConnect, checkInbox(r.HeartbeatInbox)))
	case s.probes[r.ClientID] != nil:
		s.refuseConnect(replyTo, errClientRegistered)
	case s.clients[r.ClientID] != nil:
		old := s.clients[r.ClientID]
		s.probes[r.ClientID] = new(probe)
		s.tasks.Go(func() { s.replaceIfGone(old, r, replyTo) })
	default:
		s.registerLocked(r, replyTo)
	}
}

func (s *service) refuseConnect(replyTo string, err error) {
	reply(s.shared.Conn, replyTo, &pb.ConnectResponse{Error: channel.ErrorText(err)})
}

// replaceIfGone registers a client in place of one with the same ID, unless that one answers.
func (s *service) replaceIfGone(old *client, r *pb.ConnectRequest, replyTo string) {
	err := s.checkHeartbeat(old, probeTimeout)
	s.mu.Lock()
	defer s.mu.Unlock()
	deferred := s.probes[r.ClientID].deferred
	delete(s.probes, r.ClientID)
	switch registered := s.clients[r.ClientID] == old; {
	case !s.serving:
		return
	case registered && err == nil:
		s.refuseConnect(replyTo, errClientRegistered)
	case registered:
		s.Log.Debug(fmt.Sprintf("Client %q does not answer, and is replaced", old.ID))
		s.removeClientLocked(old, nil)
		fallthrough
	default:
		s.registerLocked(r, replyTo)
	}
	for _, m := range deferred {
		s.handleLocked(m)
	}
	s.flushLocked()
}

// deferLocked keeps a request until the probe of its client has ended, and reports whether it has. Only a partitioned
// server needs this: another server may have accepted the client already.
func (s *service) deferLocked(clientID string, m *natsconn.Message) bool {
	p := s.probes[clientID]
	if !s.Partitioning || p == nil || p.bytes > maxDeferredBytes {
		return false
	}
	p.bytes += len(m.Subject) + len(m.Reply) + len(m.Data)
	p.deferred = append(p.deferred, &natsconn.Message{
		Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), Data: bytes.Clone(m.Data),
		Connection: m.Connection,
	})
	return true
}

func (s *service) registerLocked(r *pb.ConnectRequest, replyTo string) {
	c := s.addClientLocked(registry.Client{ID: r.ClientID, HeartbeatInbox: r.HeartbeatInbox, ConnID: string(r.ConnID)})
	s.scheduleHeartbeatLocked(c, s.HeartbeatInterval)
	response := &pb.ConnectResponse{
		PubPrefix: s.info.Publish, SubRequests: s.info.Subscribe, UnsubRequests: s.info.Unsubscribe,
		SubCloseRequests: s.info.SubClose, CloseRequests: s.info.Close, Protocol: protocolVersion,
	}
	if r.Protocol >= protocolVersion {
		response.PingRequests, response.PingInterval, response.PingMaxOut = s.pingSubject(), r.PingInterval, r.PingMaxOut
	}
	s.shared.Registry.Save(&c.Client, func(err error) {
		if err == nil {
			reply(s.shared.Conn, replyTo, response)
			return
		}
		go s.whileServing(func() { // the lock's holder may be waiting for the registry
			if s.clients[c.ID] == c {
				s.removeClientLocked(c, nil)
			}
		})
		s.refuseConnect(replyTo, err)
	})
}

// whileServing calls f with the lock, unless the service has stopped.
func (s *service) whileServing(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.serving {
		f()
	}
}

func (s *service) addClientLocked(r registry.Client) *client {
	c := &client{Client: r}
	s.clients[c.ID] = c
	if c.ConnID != "" {
		s.connIDs[c.ConnID] = c
	}
	return c
}

// removeClientLocked closes a client and its subscriptions. saved may be nil; it is called when all that is stored.
func (s *service) removeClientLocked(c *client, saved func(error)) {
	s.timers.Stop(&c.heartbeat)
	delete(s.clients, c.ID)
	if s.connIDs[c.ConnID] == c {
		delete(s.connIDs, c.ConnID)
	}
	if s.intake.lastPublisher == c {
		s.intake.lastPublisher = nil
	}
	for _, sub := range slices.Backward(slices.Clone(c.subscriptions)) {
		s.removeSubscriptionLocked(sub, false, nil)
	}
	s.shared.Registry.Remove(&c.Client, saved)
}

// closeLocked closes a client. The response follows the acknowledgements of its earlier publishes.
func (s *service) closeLocked(m *natsconn.Message) {
	var r pb.CloseRequest
	replyTo := string(m.Reply)
	respond := func(err error) { reply(s.shared.Conn, replyTo, &pb.CloseResponse{Error: channel.ErrorText(err)}) }
	if r.Unmarshal(m.Data) != nil {
		respond(errInvalidClose)
		return
	}
	c := s.clients[r.ClientID]
	if c == nil {
		respond(errUnknownClient)
		return
	}
	s.flushLocked()
	var waiting atomic.Int64
	var failure error // set before waiting reaches 0
	step := func() {
		if waiting.Add(-1) == 0 {
			respond(failure)
		}
	}
	waiting.Add(1)
	if s.window.bytes.Load() > 0 {
		for _, entry := range s.channels {
			waiting.Add(1)
			entry.AfterPublishes(c.ID, step)
		}
	}
	s.removeClientLocked(c, func(err error) {
		failure = err
		step()
	})
}

// checkAlone fails if another server answers for this cluster ID.
func (s *service) checkAlone(ctx context.Context) error {
	request, err := (&pb.ConnectRequest{ClientID: s.ClusterID, HeartbeatInbox: "_INBOX." + nuid.Next()}).Marshal()
	if err != nil {
		return err
	}
	requester, err := natsconn.NewRequester(s.network(s.info.Discovery, "_STAN.close."), s.connName("discovery"), nil)
	if err != nil {
		return err
	}
	defer requester.Close()
	data, err := requester.Request(ctx, s.info.Discovery, request, discoveryTimeout)
	if _, denied := errors.AsType[*natsconn.PublishError](err); denied {
		s.Log.Warn(fmt.Sprintf("Cannot look for another server with this cluster ID: %v", err))
		return nil
	}
	if errors.Is(err, natsconn.ErrNoResponders) || errors.Is(err, natsconn.ErrTimeout) {
		return nil
	} else if err != nil {
		return err
	}
	var response pb.ConnectResponse
	if response.Unmarshal(data) != nil {
		return nil
	}
	if response.CloseRequests != "" {
		reply(requester, response.CloseRequests, &pb.CloseRequest{ClientID: s.ClusterID})
	}
	return fmt.Errorf("discovered another streaming server with cluster ID %q", s.ClusterID)
}
