package streamlist

import (
	"encoding/json"
	"fmt"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/internal/base/wait"
)

// Publisher sends the streams of a cluster, as one JetStream server knows them. It is safe for concurrent use.
type Publisher struct {
	broker  *broker.Broker
	service *broker.Service
	list    func() []Stream

	mu        wait.Mutex // guards the fields below, and keeps the updates in order
	sequence  uint64
	locations map[string]leaderqueue.Location
	isReady   bool // there has been a heartbeat, so the streams are not merely those from before a restart
}

// NewPublisher starts a publisher, which is silent until its first heartbeat. list returns all streams.
func NewPublisher(b *broker.Broker, list func() []Stream) (*Publisher, error) {
	p := &Publisher{broker: b, list: list}
	service, err := b.NewService(broker.ServiceOptions{Name: "stream list", Handle: p.sendList})
	if err != nil {
		return nil, fmt.Errorf("starting the list of streams: %w", err)
	}
	p.service = service
	if err := service.Subscribe(b.SystemAccount(), listSubject(b.ID()), ""); err != nil {
		service.Close()
		return nil, fmt.Errorf("subscribing to requests for the list of streams: %w", err)
	}
	return p, nil
}

// Close stops the publisher.
func (p *Publisher) Close() { p.service.Close() }

// Heartbeat says that this server's metadata is current. Call it every second while that is so.
func (p *Publisher) Heartbeat(locations map[string]leaderqueue.Location) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isReady = true
	p.locations = locations
	p.sendLocked(update{Kind: heartbeat, Locations: locations})
}

// Changed sends a new revision of a stream.
func (p *Publisher) Changed(s Stream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sendLocked(update{Kind: oneStream, Stream: s})
}

func (p *Publisher) sendList(*broker.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sendLocked(update{Kind: listBegins})
	for _, s := range p.list() {
		p.sendLocked(update{Kind: oneStream, Stream: s})
	}
	p.sendLocked(update{Kind: listEnds, Locations: p.locations})
}

// sendLocked numbers an update even if it cannot send it, so that a subscriber notices the gap.
func (p *Publisher) sendLocked(u update) {
	p.sequence++
	system := p.broker.SystemAccount()
	if !p.isReady || !p.broker.Listens(system, updateSubject, "") {
		return
	}
	u.Server = p.broker.ID()
	u.Sequence = p.sequence
	if body, err := json.Marshal(u); err == nil {
		_ = p.service.Publish(system, updateSubject, "", nil, body) // fails only after Close
	}
}
