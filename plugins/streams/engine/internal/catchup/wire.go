package catchup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// A request is the version, followed by the fields of the type request. A response is a Status, followed by what the
// kind asks for. Numbers are varints, byte strings and lists are preceded by their length.
const version = 1

type kind byte

const (
	askNewest   kind = 1 + iota // the stream's first sequence, and a list of the newest message in the range, if any
	askRecords                  // where to continue or 0, and a list of the log's first records in the range
	askManifest                 // a manifest
	askIndex                    // an IndexPage for the start of the range
	tellLimits                  // nothing
	askReadable                 // like askRecords, without the damaged ones; an incomplete replica answers too
)

// request is a request of any kind. The fields that its kind does not use are zero.
type request struct {
	kind   kind
	log    layout.Log
	span   storage.Range
	copied [len(stateLogs)]uint64 // askManifest: the last record of each log that need not be sent; see asProof
	limits storage.Limits
}

// asProof, as the field copied of askRecords or askReadable, has the source read past its caches.
var asProof = [len(stateLogs)]uint64{1}

// stateLogs are the logs that a copy replaces as a whole.
var stateLogs = [...]layout.Log{layout.Consumers, layout.Metadata}

// isShared reports whether all replicas have the same records in a log.
func isShared(log layout.Log) bool { return slices.Contains(layout.RequiredLogs[:], log) }

// ErrMalformed reports a request or response that cannot be decoded.
var ErrMalformed = errors.New("malformed catch-up message")

// Status describes the source at the time of a response.
type Status struct {
	Generation uint64 // changes when the source's state may have moved backwards
	Check      Check
	Compress   bool // the stream's messages should be stored compressed
}

// manifest is what a copy still lacks at the cut, apart from messages.
type manifest struct {
	messages  storage.Range // the first and last sequence of the message log
	documents []storage.Document
	logs      [len(stateLogs)]logEnd
}

// logEnd completes the copy of a log.
type logEnd struct {
	first   uint64           // the log's first sequence
	records []storage.Record // those after the copied ones
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func (q *request) encode() []byte {
	b := appendUints([]byte{version, byte(q.kind), byte(q.log)}, q.span.First, q.span.Last)
	return appendLimits(appendUints(b, q.copied[:]...), q.limits)
}

func decodeRequest(encoded []byte) (q request, err error) {
	in := varint.NewReader(encoded)
	if v := in.Byte(); v != version {
		return q, fmt.Errorf("%w: version %d, this server knows version %d", ErrMalformed, v, version)
	}
	q.kind, q.log, q.span = kind(in.Byte()), layout.Log(in.Byte()), storage.Range{First: in.Uint(), Last: in.Uint()}
	for i := range q.copied {
		q.copied[i] = min(in.Uint(), storage.MaxSequence)
	}
	q.limits = readLimits(&in)
	hasSpan := q.span.First > 0 && q.span.First <= q.span.Last && q.span.Last <= storage.MaxSequence
	hasLog := (q.kind == askRecords || q.kind == askReadable) && isShared(q.log)
	if valid := q.kind == askManifest || q.kind == tellLimits ||
		hasSpan && (q.kind == askNewest || q.kind == askIndex || hasLog); !valid {
		in.Fail()
	}
	return q, finish(&in)
}

// finish returns an error unless a message was read exactly to its end.
func finish(in *varint.Reader) error {
	if in.Failed() || len(in.Rest()) > 0 {
		return ErrMalformed
	}
	return nil
}

// readCount reads the length of a list whose items take at least itemBytes each.
func readCount(in *varint.Reader, itemBytes int) int {
	n := in.Uint()
	if in.Failed() || n > uint64(len(in.Rest())/itemBytes) {
		in.Fail()
		return 0
	}
	return int(n)
}

func (s *Status) append(b []byte) []byte {
	var flags uint64
	if s.Compress {
		flags = 1
	}
	return append(appendUints(b, s.Generation, flags, s.Check.Revision), s.Check.Value()...)
}

func readStatus(in *varint.Reader) Status {
	return Status{Generation: in.Uint(), Compress: in.Uint()&1 != 0, Check: Check{in.Uint(), in.Uint(), readLimits(in)}}
}

// recordOverhead bounds the encoded size of a record, beyond Record.Size.
const recordOverhead = 2*binary.MaxVarintLen64 + 3*binary.MaxVarintLen32

// appendRecords encodes sequences and times as differences.
func appendRecords(b []byte, records []storage.Record) []byte {
	b = appendUints(b, uint64(len(records)))
	var previous storage.Record
	for _, r := range records {
		b = binary.AppendVarint(appendUints(b, r.Seq-previous.Seq), r.Time-previous.Time)
		b = varint.AppendPrefixed(varint.AppendPrefixed(varint.AppendPrefixed(b, r.Subject), r.Header), r.Payload)
		previous = r
	}
	return b
}

// readRecords returns records with rising sequences, which point into the message.
func readRecords(in *varint.Reader) []storage.Record {
	records := make([]storage.Record, readCount(in, 5))
	var previous storage.Record
	for i := range records {
		r := storage.Record{Seq: previous.Seq + in.Uint(), Time: previous.Time + in.Int()}
		r.Subject, r.Header, r.Payload = in.Prefixed(), in.Prefixed(), in.Prefixed()
		if r.Seq <= previous.Seq {
			in.Fail()
		}
		records[i], previous = r, r
	}
	return records
}

func (m *manifest) append(b []byte) []byte {
	b = appendUints(b, m.messages.First, m.messages.Last, uint64(len(m.documents)))
	for _, d := range m.documents {
		b = appendUints(varint.AppendPrefixed(varint.AppendPrefixed(b, d.Key), d.Value), d.Revision)
	}
	for _, log := range m.logs {
		b = appendRecords(appendUints(b, log.first), log.records)
	}
	return b
}

func readManifest(in *varint.Reader) (m manifest) {
	m.messages = storage.Range{First: in.Uint(), Last: in.Uint()}
	m.documents = make([]storage.Document, readCount(in, 3))
	for i := range m.documents {
		m.documents[i] = storage.Document{Key: in.Prefixed(), Value: in.Prefixed(), Revision: in.Uint()}
	}
	for i := range m.logs {
		m.logs[i] = logEnd{in.Uint(), readRecords(in)}
	}
	return m
}

func (p *IndexPage) append(b []byte) []byte {
	b = appendUints(b, p.Range.First, p.Range.Last, uint64(p.Hash), uint64(len(p.Gaps)))
	previous := uint64(0)
	for _, gap := range p.Gaps {
		b, previous = appendUints(b, gap.First-previous, gap.Last-gap.First), gap.Last
	}
	return b
}

func readIndexPage(in *varint.Reader) (p IndexPage) {
	p.Range, p.Hash = storage.Range{First: in.Uint(), Last: in.Uint()}, Hash(in.Uint())
	p.Gaps = make([]storage.Range, readCount(in, 2))
	previous := uint64(0)
	for i := range p.Gaps {
		first := previous + in.Uint()
		gap := storage.Range{First: first, Last: first + in.Uint()}
		if first <= previous || gap.Last < first || !p.Range.Contains(first) || !p.Range.Contains(gap.Last) {
			in.Fail()
		}
		p.Gaps[i], previous = gap, gap.Last
	}
	return p
}
