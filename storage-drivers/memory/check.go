package memory

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// A cursor is a kind byte followed by a log and a sequence, or by a key.
const (
	atLog      = 'l'
	atDocument = 'd'
)

// Check implements [storage.Store]. Faulty hardware and bugs can damage memory too.
func (s *store) Check(_ context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var slice storage.CheckSlice
	if len(cursor) > 0 && cursor[0] == atDocument {
		s.checkDocuments(&slice, string(cursor[1:]), budget)
		return slice, nil
	}
	var from storage.LogID
	var seq uint64
	if len(cursor) == 1+len(from)+8 {
		copy(from[:], cursor[1:])
		seq = binary.BigEndian.Uint64(cursor[1+len(from):])
	}
	if !s.checkLogs(&slice, from, seq, budget) {
		s.checkDocuments(&slice, "", budget)
	}
	return slice, nil
}

// checkLogs reports whether the budget was used up.
func (s *store) checkLogs(slice *storage.CheckSlice, from storage.LogID, seq uint64, budget int64) bool {
	for _, id := range s.ids {
		if compareIDs(id, from) < 0 {
			continue
		}
		if id != from {
			seq = 0
		}
		l := s.logs[id]
		for n := l.chunkOf(seq); n < len(l.chunks); n++ {
			c := l.chunks[n]
			for i := c.next(c.search(seq)); i < c.count; i = c.next(i + 1) {
				r := c.record(i)
				if slice.Bytes >= budget && slice.Bytes > 0 {
					slice.Cursor = binary.BigEndian.AppendUint64(append([]byte{atLog}, id[:]...), r.Seq)
					return true
				}
				slice.Bytes += int64(need(&r))
				if !r.Intact() {
					slice.Damage = append(slice.Damage, storage.Damage{
						Log:          id,
						Range:        storage.Range{First: r.Seq, Last: r.Seq},
						Bytes:        uint64(r.Size()),
						Acknowledged: true,
						Where:        fmt.Sprintf("memory, chunk %d, offset %d", n, c.offset(i)),
						Why:          "its checksum is wrong",
					})
				}
			}
		}
	}
	return false
}

func (s *store) checkDocuments(slice *storage.CheckSlice, from string, budget int64) {
	s.documents.Ascend(from, func(key string, d *storage.Document) bool {
		if slice.Bytes >= budget && slice.Bytes > 0 {
			slice.Cursor = append([]byte{atDocument}, key...)
			return false
		}
		slice.Bytes += int64(len(d.Key) + len(d.Value))
		if !d.Intact() {
			slice.Damage = append(slice.Damage, storage.Damage{
				Key:          d.Key,
				Bytes:        uint64(len(d.Value)),
				Acknowledged: true,
				Where:        "memory",
				Why:          "its checksum is wrong",
			})
		}
		return true
	})
}
