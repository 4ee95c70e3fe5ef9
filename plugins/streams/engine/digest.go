package engine

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
)

// Digest returns a hash of the stream's stored state: settings, index, metadata and stored consumers. A stream that
// was loaded from its store has the same digest as the one that wrote it, and so have replicas that have
// applied the same batches.
func (s *Stream) Digest() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	hash := sha256.New()
	d := digest{bufio.NewWriter(hash)}
	settings := s.settings
	settings.Store = "" // each replica has its own
	d.json(s.name, s.created.UnixNano(), settings, s.config, s.state, s.sourceOffsets)
	d.bytes(s.lastID)
	for m := range s.index.Messages(0, nil) {
		d.bytes(s.index.Name(m.Subject))
		d.uints(m.Seq, uint64(m.Size))
	}
	for id := range s.duplicates.All() {
		if id.Time > s.windowStart(s.state.LastTime) {
			d.uints(id.Hash[0], id.Hash[1], id.Seq, uint64(id.Time))
		}
	}
	for deadline := range s.deadlines.All(s.index) {
		if deadline.At != 0 {
			d.uints(uint64(deadline.At))
		}
		d.uints(deadline.Seq)
	}
	for _, c := range s.consumers.sortedLocked() {
		if !c.settings.Volatile {
			d.json(c.name, c.stored.id, c.created.UnixNano(), c.settings, c.config)
			d.bytes(c.acks.Peek())
		}
	}
	_ = d.Flush() // a hash never fails
	return hex.EncodeToString(hash.Sum(nil))
}

type digest struct{ *bufio.Writer }

func (d digest) uints(values ...uint64) {
	for _, v := range values {
		_, _ = d.Write(binary.LittleEndian.AppendUint64(d.AvailableBuffer(), v)) // a hash never fails
	}
}

func (d digest) bytes(b []byte) {
	d.uints(uint64(len(b)))
	_, _ = d.Write(b)
}

func (d digest) json(values ...any) {
	for _, v := range values {
		text, _ := json.Marshal(v) // these values have been stored as JSON
		d.bytes(text)
	}
}
