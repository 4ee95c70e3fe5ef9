package engine

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"hash"
	"slices"
	"strings"
)

// Digest is a hash of all that the stream knows of its messages and consumers. A stream that was rebuilt from its store has the same as the one that wrote
// it.
func (s *Stream) Digest() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := digest{sha256.New()}
	d.value(s.name, s.created.UnixNano(), s.settings, s.config, s.state, s.bookmarks)
	d.text(s.lastID)
	for m := range s.index.messages(0, nil) {
		d.text(s.index.subjects.name(m.subject))
		d.numbers(m.seq, uint64(m.size))
	}
	s.ids.each(func(e *idEntry, at int64) {
		if at > s.state.LastTime-int64(s.settings.Duplicates) {
			d.numbers(e.hash[0], e.hash[1], e.seq, uint64(at))
		}
	})
	s.deadlines.due.Scan(func(each deadline) bool {
		if _, ok := s.index.get(each.seq); ok {
			d.numbers(uint64(each.at), each.seq)
		}
		return true
	})
	d.numbers(s.deadlines.never.Keys()...)
	s.digestConsumersLocked(d)
	return hex.EncodeToString(d.Sum(nil))
}

func (s *Stream) digestConsumersLocked(d digest) {
	all := slices.Clone(s.consumers.all)
	slices.SortFunc(all, func(a, b *Consumer) int { return strings.Compare(a.name, b.name) })
	for _, c := range all {
		if !c.settings.Volatile {
			var image changes
			c.ledger.image(image.put)
			d.value(c.name, c.number, c.created.UnixNano(), c.settings, c.config)
			d.text(image.bytes())
		}
	}
}

type digest struct{ hash.Hash }

func (d digest) numbers(all ...uint64) {
	for _, n := range all {
		_, _ = d.Write(binary.LittleEndian.AppendUint64(nil, n))
	}
}

func (d digest) text(text []byte) {
	d.numbers(uint64(len(text)))
	_, _ = d.Write(text)
}

// value adds plain values.
func (d digest) value(values ...any) {
	for _, v := range values {
		text, _ := json.Marshal(v) // plain values can always be written
		d.text(text)
	}
}
