package simulation

import (
	"fmt"
	"maps"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// history is what the clients of a run were promised. It is safe for concurrent use.
type history struct {
	journal *simkit.Journal

	mu        sync.Mutex
	published int
	origins   map[string]meta.ID // the stream that each body was published to
	streams   map[meta.ID]*promises
}

// promises are those about one stream.
type promises struct {
	acknowledged map[uint64]string // bodies by sequence
	mayBeDeleted bool              // a deletion was requested
	deleted      bool              // and confirmed
	// destructions counts how often the only copy of some messages was destroyed. While doomed is set, the consequences
	// may still show, so acknowledgements promise nothing.
	destructions int
	doomed       bool
}

func newHistory(journal *simkit.Journal) *history {
	return &history{journal: journal, origins: make(map[string]meta.ID), streams: make(map[meta.ID]*promises)}
}

// update changes the promises about a stream.
func (h *history) update(id meta.ID, change func(*promises)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.streams[id] == nil {
		h.streams[id] = &promises{acknowledged: make(map[uint64]string)}
	}
	change(h.streams[id])
}

// publish stores a message with a unique body, and records its acknowledgement.
func (h *history) publish(id meta.ID, stream *writer) error {
	var body string
	var destructions, size int
	h.update(id, func(p *promises) {
		h.published++
		body = fmt.Sprintf("<message %06d>", h.published)
		h.origins[body] = id
		destructions = p.destructions
		if h.published%32 == 0 {
			size = 20_000
		}
	})
	seq, err := stream.publish(body, size)
	if err != nil {
		return err
	}
	h.update(id, func(p *promises) {
		if p.doomed || p.destructions != destructions {
			return
		}
		if earlier, given := p.acknowledged[seq]; given {
			h.journal.Violate("sequence %d of %v was given twice: to %s and %s", seq, id, earlier, body)
		}
		p.acknowledged[seq] = body
	})
	return nil
}

// destroy withdraws the promises about a stream's messages, until recovered is called.
func (h *history) destroy(id meta.ID) {
	h.journal.Logf("DESTROYED %v", id)
	h.update(id, func(p *promises) {
		clear(p.acknowledged)
		p.destructions++
		p.doomed = true
	})
}

// recovered says that the cluster has settled, so that new acknowledgements count for all streams.
func (h *history) recovered() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.streams {
		if p.doomed {
			p.destructions++
			p.doomed = false
		}
	}
}

func (h *history) wasDestroyed(id meta.ID) (destroyed bool) {
	h.update(id, func(p *promises) { destroyed = p.destructions > 0 })
	return destroyed
}

func (h *history) acknowledged(id meta.ID) (messages map[uint64]string) {
	h.update(id, func(p *promises) { messages = maps.Clone(p.acknowledged) })
	return messages
}

// check compares the promises with the messages of the streams that exist.
func (h *history) check(existing map[meta.ID]map[uint64]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, p := range h.streams {
		stored, exists := existing[id]
		if p.deleted && exists {
			h.journal.Violate("the deleted stream %v is back", id)
		}
		if p.mayBeDeleted && !exists {
			continue
		}
		for seq, body := range p.acknowledged {
			if stored[seq] != body {
				h.journal.Violate("message %d of %v, %s, is lost; the stream has %q", seq, id, body, stored[seq])
				break
			}
		}
	}
}

// checkStray verifies that a stray of another history is needed: it comes from a stream whose only copy was destroyed,
// and it has a message that this stream lacks.
func (h *history) checkStray(name string, messages map[uint64]string, existing map[meta.ID]map[uint64]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	needed := false
	for seq, body := range messages {
		id, published := h.origins[body]
		if !published || h.streams[id].destructions == 0 {
			h.journal.Violate("the stray %s has message %d, %s, of a stream that has only one history", name, seq, body)
			return
		}
		needed = needed || existing[id][seq] != body
	}
	if !needed {
		h.journal.Violate("the stray %s has no message that its stream lacks", name)
	}
}
