package consumer

import (
	"bytes"
	"context"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/plugins/jetstream/internal/delivery"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// maxRelayBytes bounds the acknowledgements in a Relay. Further ones are lost, which causes redeliveries.
const maxRelayBytes = 16 << 20

// Relay carries the waiting pull requests to the next leader. It does the same for the acknowledgements that no server
// holds, such as those from servers of an earlier release. One that a leader gets directly too takes effect only once.
type Relay struct {
	set     *Set
	service *broker.Service

	mu       sync.Mutex // guards the fields below
	acks     []broker.Outgoing
	ackBytes int
	pulls    map[string][]delivery.Remainder // by subject; nil once they are forwarded
}

// StartRelay begins to collect acknowledgements. The relay outlives the set, until Close is called.
func (s *Set) StartRelay() (r *Relay, err error) {
	r = &Relay{set: s, pulls: make(map[string][]delivery.Remainder)}
	r.service, err = s.env.Broker.NewService(broker.ServiceOptions{
		Name: "handover of " + s.env.Name, NoEcho: true, NonBlocking: true, Handle: r.collectAck,
	})
	if err != nil {
		return nil, err
	}
	for _, pattern := range s.ackPatterns() {
		if err := r.service.Subscribe(s.env.Account, pattern, ""); err != nil {
			r.service.Close()
			return nil, err
		}
	}
	return r, nil
}

func (r *Relay) collectAck(m *broker.Message) {
	const overhead = 128 // bytes of an Outgoing
	ack := broker.Outgoing{Subject: bytes.Clone(m.Subject)}
	if kind, _ := wire.ParseAck(m.Body()); kind != wire.AckNext { // its pull request must not be served twice
		ack.Reply = bytes.Clone(m.Reply)
		ack.Header = bytes.Clone(m.Header())
		ack.Body = bytes.Clone(m.Body())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ackBytes < maxRelayBytes {
		r.acks = append(r.acks, ack)
		r.ackBytes += len(m.Subject) + len(m.Reply) + len(m.Payload) + overhead
	}
}

// TakePulls takes the waiting pull requests from all consumers except the named one.
func (r *Relay) TakePulls(ctx context.Context, except string) {
	r.set.callAll(ctx, func(c *Consumer) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.pulls != nil && c.pull != nil && c.name != except {
			r.pulls[c.pullSubject()] = c.pull.TakeRemainders()
		}
	})
}

// Close sends the acknowledgements that have arrived since Forward to the current leader, and collects no more.
func (r *Relay) Close() {
	r.forwardAcks()
	r.service.Close()
}

func (r *Relay) forwardAcks() {
	r.mu.Lock()
	acks := r.acks
	r.acks = nil
	r.ackBytes = 0
	r.mu.Unlock()
	r.set.env.Send(r.service, acks)
}

// Forward sends the pull requests, and the acknowledgements so far, to the current leader.
func (r *Relay) Forward() {
	r.forwardAcks()
	r.mu.Lock()
	pulls := r.pulls
	r.pulls = nil
	r.mu.Unlock()
	e := r.set.env
	var requests, statuses []broker.Outgoing
	for subject, remainders := range pulls {
		for _, remainder := range remainders {
			m := remainder.Message(subject, e.Now())
			if len(m.Reply) > 0 {
				requests = append(requests, m)
				if heartbeat, expected := remainder.Heartbeat(); expected {
					statuses = append(statuses, heartbeat)
				}
			} else {
				statuses = append(statuses, m)
			}
		}
	}
	e.Send(r.service, requests)
	for _, m := range requests {
		if !m.Reached {
			statuses = append(statuses, wire.Status(m.Reply, wire.StatusLeaderChanged))
		}
	}
	r.sendStatuses(statuses)
}

// sendStatuses uses a service of its own, because clients have chosen the subjects: it cannot send API requests.
func (r *Relay) sendStatuses(statuses []broker.Outgoing) {
	if len(statuses) == 0 {
		return
	}
	e := r.set.env
	service, err := e.Broker.NewService(broker.ServiceOptions{Name: r.service.Name()})
	if err != nil { // the broker is closed
		return
	}
	defer service.Close()
	contract.ServiceOf(service).SendForOthers()
	e.Send(service, statuses)
}
