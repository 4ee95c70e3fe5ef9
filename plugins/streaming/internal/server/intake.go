package server

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/plugins/streaming/limits"
)

const (
	// maxWindowBytes bounds the publishes that wait for the store. Beyond it no requests are read.
	maxWindowBytes = 32 << 20
	// maxStalledBytes bounds the publishes that wait for stalled bridges. Those do not count towards maxWindowBytes, so
	// that the other channels go on.
	maxStalledBytes = 128 << 20
	// stallCheckInterval is how often a full window is checked for bridges that have stalled.
	stallCheckInterval = 100 * time.Millisecond
)

// intake is the state of one batch of requests. The service's lock guards it.
type intake struct {
	publishPrefix   []byte
	queued          []queuedPublish    // wait for transforms
	open            []*channel.Channel // have publishes to store
	acked           []*channel.Channel // must be woken
	messages, bytes uint64             // of the publishes
	lastPublisher   *client
	turn            *runqueue.Turn // of the latest message; may be nil
}

// window counts the bytes of the publishes that are accepted and not acknowledged.
type window struct {
	bytes   atomic.Int64
	drained chan struct{} // signalled after a release
}

func (w *window) release(bytes int) {
	w.bytes.Add(int64(-bytes))
	w.signal()
}

func (w *window) signal() {
	select {
	case w.drained <- struct{}{}:
	default:
	}
}

func (w *window) waitBelow(ctx context.Context, limit int64) {
	for w.bytes.Load() >= limit {
		select {
		case <-w.drained:
		case <-ctx.Done():
			return
		}
		if ctx.Err() != nil { // the signal may have been meant for the stopping service
			w.signal()
			return
		}
	}
}

func (s *service) handler() natsconn.Handler {
	return natsconn.Handler{Handle: s.handle, Drained: s.drained, InTurns: true}
}

func (s *service) handle(m *natsconn.Message) {
	s.mu.Lock()
	s.intake.turn = m.Turn
	if s.serving {
		s.handleLocked(m)
	}
	s.mu.Unlock()
}

func (s *service) handleLocked(m *natsconn.Message) {
	if bytes.HasPrefix(m.Subject, s.intake.publishPrefix) {
		s.publishLocked(m)
		return
	}
	if sub := s.acks[string(m.Subject)]; sub != nil {
		s.ackLocked(sub, m.Data)
		return
	}
	m.Turn.End() // these requests wait for the store
	switch string(m.Subject) {
	case s.info.Discovery:
		s.connectLocked(m)
	case s.info.Subscribe:
		s.subscribeLocked(m)
	case s.info.Unsubscribe:
		s.unsubscribeLocked(m, true)
	case s.info.SubClose:
		s.unsubscribeLocked(m, false)
	case s.info.Close:
		s.closeLocked(m)
	}
}

func (s *service) drained() {
	s.mu.Lock()
	s.flushLocked()
	t := s.intake.turn
	s.intake.turn = nil
	s.mu.Unlock()
	if s.window.bytes.Load() >= maxWindowBytes { // spares the look at all bridges
		t.End()
		s.awaitWindow(s.ctx, maxWindowBytes)
	}
}

// awaitWindow returns when the window is below a size, apart from the publishes of stalled bridges.
func (s *service) awaitWindow(ctx context.Context, size int64) {
	for ctx.Err() == nil {
		limit := size + s.stalledBytes()
		if s.window.bytes.Load() < limit {
			return
		}
		interval, cancel := context.WithTimeout(ctx, stallCheckInterval)
		s.window.waitBelow(interval, limit)
		cancel()
	}
}

// flushLocked stores the collected publishes, and wakes the channels that got acknowledgements.
func (s *service) flushLocked() {
	in := &s.intake
	if len(in.queued) > 0 {
		in.turn.End()
		s.transformQueuedLocked()
	}
	if in.messages > 0 {
		s.shared.Traffic.InMessages.Add(in.messages)
		s.shared.Traffic.InBytes.Add(in.bytes)
		in.messages, in.bytes = 0, 0
	}
	for _, c := range in.open {
		b, size := c.Take()
		s.window.bytes.Add(int64(size))
		b.Turn = in.turn
		c.Log().Append(b)
	}
	for _, c := range in.acked {
		c.Wake()
	}
	clear(in.open)
	clear(in.acked)
	in.open, in.acked = in.open[:0], in.acked[:0]
}

func (s *service) ackLocked(sub *channel.Subscription, data []byte) {
	in, c := &s.intake, sub.Channel()
	name, seq, err := wire.DecodeAck(data)
	if err != nil || string(name) != c.Name() {
		return
	}
	sub.Trace("Processing ack for", seq)
	if sub.Ack(seq) && (len(in.acked) == 0 || in.acked[len(in.acked)-1] != c) {
		in.acked = append(in.acked, c)
	}
}

func (s *service) publishLocked(m *natsconn.Message) {
	var p wire.Publish
	if p.Decode(m.Data) != nil {
		if _, err := wire.DecodeControl(m.Data); err != nil {
			s.refusePublish(m, &p, errInvalidPublish)
		}
		return
	}
	in := &s.intake
	var publisher *client
	if len(p.ConnID) == 0 {
		publisher = s.clients[string(p.ClientID)]
	} else if publisher = in.lastPublisher; publisher == nil || publisher.ConnID != string(p.ConnID) {
		publisher = s.connIDs[string(p.ConnID)]
	}
	if publisher == nil && s.deferLocked(string(p.ClientID), m) {
		return
	}
	in.messages++
	in.bytes += uint64(len(m.Data))
	entry := s.channels[string(p.Channel)]
	if publisher == nil || len(p.GUID) == 0 || entry == nil && !limits.ValidName(p.Channel) {
		s.refusePublish(m, &p, errInvalidPublish)
		return
	}
	if !bytes.Equal(m.Subject[len(in.publishPrefix):], p.Channel) && s.HasPermissions != nil && s.HasPermissions() {
		s.refusePublish(m, &p, errOtherChannel)
		return
	}
	if entry == nil && !s.serves(string(p.Channel)) {
		return
	}
	if s.Tracef != nil {
		s.Tracef("[Client:%s] Received message from publisher subj=%q guid=%q", publisher.ID, p.Channel, p.GUID)
	}
	if s.needsTransformsLocked(p.Channel) {
		s.queueLocked(&p, publisher.ID, m)
		return
	}
	if entry == nil || entry.deleting {
		m.Turn.End()
		var err error
		entry, err = s.channelLocked(string(p.Channel))
		if err != nil {
			s.refusePublish(m, &p, err)
			return
		}
	}
	if err := s.checkBacklog(entry); err != nil {
		s.refusePublish(m, &p, err)
		return
	}
	in.lastPublisher = publisher
	s.addLocked(entry, &p, publisher.ID, m.Reply)
}

// addLocked adds a message to the batch that the next flush stores.
func (s *service) addLocked(entry *channelEntry, p *wire.Publish, clientID string, replyTo []byte) {
	first := entry.Add(p, clientID, replyTo)
	if first {
		s.intake.open = append(s.intake.open, entry.Channel)
	}
}

func (s *service) refusePublish(m *natsconn.Message, p *wire.Publish, err error) {
	reply(s.shared.Conn, string(m.Reply), &pb.PubAck{Guid: string(p.GUID), Error: channel.PublishErrorText(err)})
}
