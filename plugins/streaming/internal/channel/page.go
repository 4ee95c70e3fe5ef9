package channel

import (
	"sort"

	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxPageMessages bounds the messages that one read returns.
const maxPageMessages = 1024

// page holds the deliverable messages of a range of sequences, encoded for their first delivery.
type page struct {
	first, last uint64 // of the range; 0 if the page is empty
	lostFrom    uint64 // if not 0, the range has no messages but the lost ones from here on
	messages    []encoded
	memory      []byte
	// laterParts has the parts after the first of the messages that a transform has split, by sequence.
	laterParts map[uint64][][]byte
}

type encoded struct {
	seq        uint64
	time       int64
	start, end int // in page.memory
}

func (p *page) reset() { *p = page{messages: p.messages[:0], memory: p.memory[:0]} }

func (p *page) add(channel string, seq uint64, time int64, reply, body []byte) {
	start := len(p.memory)
	p.memory = wire.AppendMessage(p.memory, seq, channel, reply, body, time)
	p.messages = append(p.messages, encoded{seq, time, start, len(p.memory)})
	p.last = seq
}

// addParts adds what the deliver transforms have made of a message. Clients acknowledge by channel and sequence, so all
// parts keep those.
func (p *page) addParts(channel string, seq uint64, time int64, parts []transform.Message) {
	if len(parts) == 0 {
		return
	}
	p.add(channel, seq, time, parts[0].Reply, parts[0].Payload)
	for _, part := range parts[1:] {
		if p.laterParts == nil {
			p.laterParts = make(map[uint64][][]byte)
		}
		message := wire.AppendMessage(nil, seq, channel, part.Reply, part.Payload, time)
		p.laterParts[seq] = append(p.laterParts[seq], message)
	}
}

func (p *page) covers(seq uint64) bool { return p.first != 0 && p.first <= seq && seq <= p.last }

// from returns the messages from a sequence on.
func (p *page) from(seq uint64) []encoded {
	return p.messages[sort.Search(len(p.messages), func(i int) bool { return p.messages[i].seq >= seq }):]
}

func (p *page) bytes(m *encoded) []byte { return p.memory[m.start:m.end] }

// size returns the length of a message, or of its largest part.
func (p *page) size(m *encoded) int {
	size := m.end - m.start
	for _, part := range p.laterParts[m.seq] {
		size = max(size, len(part))
	}
	return size
}
