package bridge

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// publishTimeout is how long a batch waits for the stream and its acknowledgements.
	publishTimeout = 10 * time.Second
	// stallTime is how long the oldest batch may hold up the others before the stream counts as stalled.
	stallTime = time.Second
	// maxUnacknowledged is the number of messages beyond which no further batch is sent.
	maxUnacknowledged = 4096
)

var (
	errNoStream = errors.New("stan: no JetStream stream has accepted the message")
	errNoAnswer = errors.New("stan: JetStream has not acknowledged the message; it may be stored")
)

// publisher sends batches to the stream, matches the acknowledgements, and settles the batches in order.
type publisher struct {
	log    *Log
	conn   natsconn.Conn
	prefix string // of the reply subjects, which end with the number of their message
	wake   chan struct{}

	// These belong to run.
	outgoing []natsconn.Outgoing
	replies  []byte

	mu       sync.Mutex
	queue    []*publishBatch // the sent ones come first
	numbered uint64
	advanced time.Time // when the queue was last empty, or passed on an answered batch
}

type publishBatch struct {
	*engine.Batch
	first      uint64 // number of the first message
	unanswered int
	deadline   time.Time
	sent       bool
}

func newPublisher(l *Log) (p *publisher, err error) {
	p = &publisher{log: l, prefix: "_INBOX." + nuid.Next() + ".", wake: make(chan struct{}, 1)}
	p.conn, err = l.Network.Connect(l.ConnName, natsconn.Handler{Handle: p.answered, Drained: p.signal})
	if err != nil {
		return nil, err
	}
	return p, p.conn.Subscribe(p.prefix + "*")
}

func (p *publisher) signal() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// add queues a batch. It is sent once the stream is ready.
func (p *publisher) add(b *engine.Batch) {
	now := time.Now()
	p.mu.Lock()
	if len(p.queue) == 0 {
		p.advanced = now
	}
	p.queue = append(p.queue, &publishBatch{
		Batch: b, first: p.numbered, unanswered: len(b.Messages), deadline: now.Add(publishTimeout),
	})
	p.numbered += uint64(len(b.Messages))
	p.mu.Unlock()
	p.signal()
}

func (p *publisher) stalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) > 0 && time.Since(p.advanced) > stallTime
}

func (p *publisher) run(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			p.settle(true)
			return
		case <-ticker.C:
		case <-p.wake:
		}
		p.settle(false)
		for b := p.nextToSend(); b != nil; b = p.nextToSend() {
			p.send(b)
		}
	}
}

func (p *publisher) nextToSend() *publishBatch {
	if p.log.unavailable() != nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	waiting := 0
	for _, b := range p.queue {
		if !b.sent && waiting < maxUnacknowledged {
			b.sent = true
			return b
		}
		waiting += b.unanswered
	}
	return nil
}

func (p *publisher) send(b *publishBatch) {
	subject := []byte(p.log.Channel)
	p.outgoing, p.replies = p.outgoing[:0], p.replies[:0]
	for i := range b.Messages {
		m, start := &b.Messages[i], len(p.replies)
		p.replies = strconv.AppendUint(append(p.replies, p.prefix...), b.first+uint64(i), 10)
		p.outgoing = append(p.outgoing,
			natsconn.Outgoing{Subject: subject, Reply: p.replies[start:], Header: m.Header, Body: m.Body})
	}
	err := p.conn.Send(p.outgoing)
	if err == nil {
		err = errNoStream
	} else {
		err = fmt.Errorf("stan: %w", err)
	}
	for i := range p.outgoing {
		if !p.outgoing[i].Reached {
			p.record(b.first+uint64(i), engine.Outcome{Err: err})
			p.signal()
		}
	}
	clear(p.outgoing)
}

func (p *publisher) answered(m *natsconn.Message) {
	number, err := strconv.ParseUint(string(bytes.TrimPrefix(m.Subject, []byte(p.prefix))), 10, 64)
	if outcome, ok := parseAck(m, p.log.Stream); ok && err == nil {
		p.log.advance(outcome.Seq)
		p.record(number, outcome)
	}
}

// parseAck returns the outcome in a reply, and false if the reply is from another subscriber of the subject.
func parseAck(m *natsconn.Message, stream string) (engine.Outcome, bool) {
	if natsconn.IsNoResponders(m) {
		return engine.Outcome{Err: errNoStream}, true
	}
	if status, _ := header.Status(m.Header); bytes.HasPrefix(status, []byte("403 ")) { // of a publish transform
		return engine.Outcome{Err: fmt.Errorf("stan: %s", status[len("403 "):])}, true
	}
	ack, err := jsclient.ParsePubAck(m.Data)
	switch refusal, refused := errors.AsType[*api.Error](err); {
	case refused && refusal.Code != 0:
		return engine.Outcome{Err: fmt.Errorf("stan: stream %q: %w", stream, refusal)}, true
	case err == nil && ack.Stream == stream && ack.DroppedBy != "":
		return engine.Outcome{Duplicate: true}, true // the outcome of a success that has stored nothing
	case err != nil || ack.Stream != stream || ack.Seq == 0:
		return engine.Outcome{}, false
	}
	return engine.Outcome{Seq: ack.Seq}, true
}

// record sets the outcome of a message that has none yet.
func (p *publisher) record(number uint64, outcome engine.Outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.queue {
		if i := number - b.first; i < uint64(len(b.Messages)) {
			if m := &b.Messages[i]; m.Outcome == (engine.Outcome{}) {
				m.Outcome = outcome
				b.unanswered--
			}
			return
		}
	}
}

// settle hands back the first batches as far as they are answered or overdue, or with closing all of them.
func (p *publisher) settle(closing bool) {
	for now := time.Now(); ; {
		p.mu.Lock()
		if len(p.queue) == 0 || !closing && p.queue[0].unanswered > 0 && now.Before(p.queue[0].deadline) {
			p.mu.Unlock()
			return
		}
		b := p.queue[0]
		p.queue[0], p.queue = nil, p.queue[1:]
		if b.unanswered == 0 { // a timeout is no progress
			p.advanced = now
		}
		p.mu.Unlock()
		for i := range b.Messages {
			if m := &b.Messages[i]; m.Outcome == (engine.Outcome{}) {
				m.Outcome.Err = cmp.Or(p.log.unavailable(), errNoAnswer)
			}
		}
		b.Messages[0].Tag.(store.Settler).Settled(b.Batch)
	}
}
