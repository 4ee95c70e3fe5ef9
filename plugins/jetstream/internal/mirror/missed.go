package mirror

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// missedWarningInterval is the shortest time between two log lines about one upstream.
const missedWarningInterval = time.Minute

// missedCount counts the messages that the upstream's limits have removed before they were copied. A gap in the
// sequences may also come from a filter or a deletion, so the upstream supplies the numbers. It is safe for concurrent
// use.
type missedCount struct {
	worker  *worker
	resumed bool // the stream had this upstream when it was loaded

	mu        sync.Mutex // guards all below, and session.missed
	total     uint64
	countedTo uint64 // no removal up to this upstream sequence is counted again
	connected bool   // a session has been opened
	warnedAt  int64
}

func (m *missedCount) count() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.total
}

// afterLocked returns the sequence above which removed messages are missed by a session.
func (m *missedCount) afterLocked(s *session) uint64 {
	if s.from.seq == 0 && !m.connected { // what was gone before the first contact is no loss
		return math.MaxUint64
	}
	return max(s.from.seq, m.countedTo)
}

// applies is false for a key-value bucket, whose limits remove the values that are replaced or expired.
func (m *missedCount) applies() bool { return !strings.HasPrefix(m.worker.upstream.Name, "KV_") }

// ask returns the header block of a session's API request, extended by the request to count.
func (m *missedCount) ask(s *session, block []byte) []byte {
	if !m.applies() {
		return block
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	w := header.Extend(nil, block)
	after := m.afterLocked(s)
	w.AddUint(wire.HeaderCountMissed, after)
	if after == math.MaxUint64 {
		m.identify(&w)
	}
	return w.End()
}

// identify names a reader that has no position, if it wants every message from its first contact on.
func (m *missedCount) identify(to *header.Writer) {
	w := m.worker
	startsAtFirstMessage := w.ownsConsumer() && w.upstream.StartSeq == 0 && w.upstream.StartTime == nil
	if !startsAtFirstMessage {
		return
	}
	name := wire.HeaderNewReader
	if m.resumed {
		name = wire.HeaderResumedReader
	}
	to.Add(name, fmt.Sprintf("%s.%d", w.consumerName(), w.stream.Engine().Created().UnixNano()))
}

// update applies the upstream's count for a session, if a header block has one.
func (m *missedCount) update(s *session, block []byte) {
	messages := wire.ParseSequence(header.Get(block, wire.HeaderMissed))
	last := wire.ParseSequence(header.Get(block, wire.HeaderLastMissed))
	if messages == math.MaxUint64 || last == math.MaxUint64 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.missed.reported = true
	if messages > s.missed.messages {
		m.addLocked(messages - s.missed.messages)
		s.missed.messages = messages
		m.countedTo = max(m.countedTo, last)
	}
}

// opened records that a session's consumer starts after a sequence. nats-server and earlier releases report no count.
// Without a filter, it is then the number of sequences that the start has skipped.
func (m *missedCount) opened(s *session, start uint64) {
	w := m.worker
	startsAtFirstMessage := w.ownsConsumer() && !w.durable.Load() && len(filterSubjects(w.upstream)) == 0
	m.mu.Lock()
	defer m.mu.Unlock()
	if after := m.afterLocked(s); start > after && !s.missed.reported && startsAtFirstMessage && m.applies() {
		m.addLocked(start - after)
	}
	m.countedTo = max(m.countedTo, start)
	m.connected = true
}

// rewind records that the upstream uses its sequences again.
func (m *missedCount) rewind() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countedTo = 0
	m.connected = false
}

func (m *missedCount) addLocked(messages uint64) {
	m.total += messages
	w := m.worker
	if now := w.env.Now(); now-m.warnedAt >= int64(missedWarningInterval) {
		m.warnedAt = now
		w.env.Log.Warn("The upstream has removed messages before they were copied",
			"upstream", w.upstream.Name, "missed", m.total)
	}
}
