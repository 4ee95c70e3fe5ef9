package channel

import (
	"sort"

	"github.com/trellismq/trellis/internal/streaming/store"
	"github.com/trellismq/trellis/internal/streaming/wire"
)

// maxPageMessages bounds the messages that one read returns.
const maxPageMessages = 1024

// page holds all messages of a range of sequences, encoded for their first delivery.
type page struct {
	first, last uint64 // of the range; 0 if the page is empty
	messages    []encoded
	memory      []byte
}

type encoded struct {
	seq        uint64
	time       int64
	start, end int // in page.memory
}

func (p *page) reset() { *p = page{messages: p.messages[:0], memory: p.memory[:0]} }

func (p *page) add(channel string, seq uint64, time int64, header, body []byte) {
	start := len(p.memory)
	p.memory = wire.AppendMessage(p.memory, seq, channel, store.Reply(header), body, time)
	p.messages = append(p.messages, encoded{seq, time, start, len(p.memory)})
	p.last = seq
}

func (p *page) covers(seq uint64) bool { return p.first != 0 && p.first <= seq && seq <= p.last }

// from returns the messages from a sequence on.
func (p *page) from(seq uint64) []encoded {
	return p.messages[sort.Search(len(p.messages), func(i int) bool { return p.messages[i].seq >= seq }):]
}

func (p *page) bytes(m *encoded) []byte { return p.memory[m.start:m.end] }
