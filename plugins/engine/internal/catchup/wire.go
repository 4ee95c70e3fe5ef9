package catchup

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine/internal/varint"
	"github.com/trellismq/trellis/sdk/storage"
)

// A request is the version, a kind, and a range of sequences. A response is a Status, followed by what the kind asks
// for. Numbers are varints, byte strings and lists are preceded by their length.
const version = 1

type kind byte

const (
	askNewest   kind = 1 + iota // the stream's first sequence, and a list of the newest message in the range, if any
	askMessages                 // where to continue or 0, and a list of the first messages in the range
	askManifest                 // a manifest; the range is ignored
	askIndex                    // an IndexPage for the start of the range
)

// ErrMalformed reports a request or response that cannot be decoded.
var ErrMalformed = errors.New("malformed catch-up message")

// Progress counts the changes of a stream's check document.
type Progress struct {
	Checks   uint64 // the document's revision
	Erasures uint64 // write batches that have erased messages
}

// Status describes the source at the time of a response.
type Status struct {
	Generation uint64 // changes when the source's state may have moved backwards
	Progress
	Compress bool // the stream's messages should be stored compressed
}

// manifest is everything of a stream except its messages.
type manifest struct {
	messages  storage.Range // the first and last sequence of the message log
	documents []storage.Document
	consumers []storage.Record
	metadata  []storage.Record
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func encodeRequest(k kind, r storage.Range) []byte {
	return appendUints([]byte{version, byte(k)}, r.First, r.Last)
}

func decodeRequest(request []byte) (k kind, r storage.Range, err error) {
	in := varint.NewReader(request)
	if v := in.Byte(); v != version {
		return 0, r, fmt.Errorf("%w: version %d, this server knows version %d", ErrMalformed, v, version)
	}
	k, r.First, r.Last = kind(in.Byte()), in.Uint(), in.Uint()
	if k < askNewest || k > askIndex || r.First == 0 || r.First > r.Last || r.Last > storage.MaxSequence {
		in.Fail()
	}
	return k, r, finish(&in)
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
	return appendUints(b, s.Generation, s.Checks, s.Erasures, flags)
}

func readStatus(in *varint.Reader) Status {
	return Status{in.Uint(), Progress{in.Uint(), in.Uint()}, in.Uint()&1 != 0}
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
	return appendRecords(appendRecords(b, m.consumers), m.metadata)
}

func readManifest(in *varint.Reader) (m manifest) {
	m.messages = storage.Range{First: in.Uint(), Last: in.Uint()}
	m.documents = make([]storage.Document, readCount(in, 3))
	for i := range m.documents {
		m.documents[i] = storage.Document{Key: in.Prefixed(), Value: in.Prefixed(), Revision: in.Uint()}
	}
	m.consumers, m.metadata = readRecords(in), readRecords(in)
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
