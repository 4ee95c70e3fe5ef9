package natsstore

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
)

// SourceOffset is how far a stream has copied one of its sources.
type SourceOffset struct {
	Seq      uint64 // in the upstream stream
	Identity string // of the upstream stream; may be empty
}

// readSources reads sources.db, which versions before 2.15 do not write.
func (s *Stream) readSources() error {
	path := filepath.Join(s.Dir, sourcesFile)
	file, found, err := readOptional(path, maxStateSize)
	if !found || err != nil && !errors.As(err, new(*Damage)) {
		return err
	}
	offsets, from, ok := decodeSources(file)
	if !ok { // or too large
		s.warn("%s is malformed; the positions of the sources are taken from the messages", path)
		return nil
	}
	s.Sources, s.sourcesFrom = offsets, from
	return nil
}

// decodeSources returns the offsets, and the first sequence of the stream that they do not reflect.
func decodeSources(file []byte) (offsets map[string]SourceOffset, from uint64, ok bool) {
	d := decoder{data: file}
	version, count, from := d.fixed(1), d.fixed(8), d.fixed(8)
	offsets = make(map[string]SourceOffset)
	for ; count > 0 && !d.failed; count-- {
		name, seq := string(d.bytes(d.uvarint())), d.uvarint()
		offsets[name] = SourceOffset{seq, string(d.bytes(d.uvarint()))}
	}
	return offsets, from, version == 1 && !d.failed
}

// noteSource advances a source's offset to a message that was copied from it. A deleted message counts too, or it would
// be copied again.
func (s *Stream) noteSource(r *Record) {
	if len(r.Header) == 0 || r.Seq < s.sourcesFrom {
		return
	}
	// The fields are the upstream's name and sequence, the filters, their destinations, the subject and the identity.
	fields := strings.Split(string(header.Get(r.Header, "Nats-Stream-Source")), " ")
	if len(fields) < 4 {
		return
	}
	seq, err := strconv.ParseUint(fields[1], 10, 64)
	if err != nil {
		return
	}
	offset := SourceOffset{Seq: seq}
	if len(fields) > 5 {
		offset.Identity = fields[5]
	}
	s.Sources[fields[0]+" "+fields[2]+" "+fields[3]] = offset
}
