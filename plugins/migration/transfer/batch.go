package transfer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/trellismq/trellis/internal/base/varint"
)

// Message is a stored message. Its time is in Unix nanoseconds, and its header is the whole block.
type Message struct {
	Seq                      uint64
	Time                     int64
	Subject, Header, Payload []byte
}

// Size returns the length of subject, header and payload.
func (m *Message) Size() int { return len(m.Subject) + len(m.Header) + len(m.Payload) }

// Range is the sequences from First to Last. The zero Range is empty.
type Range struct{ First, Last uint64 }

// Batch is one change of a closed copy. Its parts are applied in the order of the fields.
type Batch struct {
	Removals []Range
	// After is the last sequence that the stream must have for Messages and End to be accepted, so that a lost batch
	// leaves no gap.
	After    uint64
	Messages []Message // ascending
	// End, if not 0, becomes the last sequence, and EndTime its time.
	End     uint64
	EndTime int64
	// Commit delays the response until all changes are committed. It then has the checksum of the messages in Verify.
	// Without Commit, a failure may be reported in a later response.
	Commit bool
	Verify Range
}

// An encoded batch is After and then records, each of which starts with its kind. All numbers are unsigned varints.
const (
	kindMessage = iota + 1 // sequence, time, the lengths of subject, header and payload, and these three
	kindRemoval            // first and last sequence
	kindEnd                // sequence and time
	kindCommit             // first and last sequence to verify
)

// MaxRecordOverhead is the most that a record takes besides the parts of a message.
const MaxRecordOverhead = 6 * binary.MaxVarintLen64

// Encoder builds an encoded batch.
type Encoder struct{ data []byte }

// NewEncoder starts a batch in a buffer, which may be nil.
func NewEncoder(buffer []byte, after uint64) *Encoder {
	return &Encoder{binary.AppendUvarint(buffer[:0], after)}
}

func (e *Encoder) numbers(all ...uint64) {
	for _, n := range all {
		e.data = binary.AppendUvarint(e.data, n)
	}
}

// Message adds a message.
func (e *Encoder) Message(m *Message) {
	e.numbers(kindMessage, m.Seq, uint64(m.Time), uint64(len(m.Subject)), uint64(len(m.Header)), uint64(len(m.Payload)))
	e.data = append(append(append(e.data, m.Subject...), m.Header...), m.Payload...)
}

// Remove adds a removal.
func (e *Encoder) Remove(r Range) { e.numbers(kindRemoval, r.First, r.Last) }

// End sets Batch.End and Batch.EndTime.
func (e *Encoder) End(seq uint64, time int64) { e.numbers(kindEnd, seq, uint64(time)) }

// Commit sets Batch.Commit and Batch.Verify.
func (e *Encoder) Commit(verify Range) { e.numbers(kindCommit, verify.First, verify.Last) }

// Bytes returns the batch so far.
func (e *Encoder) Bytes() []byte { return e.data }

var errTruncated = errors.New("the batch is truncated")

func readMessage(d *varint.Reader) Message {
	m := Message{Seq: d.Uint(), Time: int64(d.Uint())}
	sizes := [...]uint64{d.Uint(), d.Uint(), d.Uint()}
	m.Subject = d.Bytes(sizes[0])
	m.Header = d.Bytes(sizes[1])
	m.Payload = d.Bytes(sizes[2])
	return m
}

// Decode decodes a batch. Its messages refer to data.
func Decode(data []byte) (*Batch, error) {
	d := varint.NewReader(data)
	b := &Batch{After: d.Uint()}
	for len(d.Rest()) > 0 {
		switch kind := d.Uint(); kind {
		case kindMessage:
			b.Messages = append(b.Messages, readMessage(&d))
		case kindRemoval:
			b.Removals = append(b.Removals, Range{d.Uint(), d.Uint()})
		case kindEnd:
			b.End = d.Uint()
			b.EndTime = int64(d.Uint())
		case kindCommit:
			b.Commit = true
			b.Verify = Range{d.Uint(), d.Uint()}
		default:
			return nil, fmt.Errorf("the batch has a record of the unknown kind %d", kind)
		}
	}
	if d.Failed() {
		return nil, errTruncated
	}
	last := b.After
	for i := range b.Messages {
		if b.Messages[i].Seq <= last {
			return nil, fmt.Errorf("message %d does not follow sequence %d", b.Messages[i].Seq, last)
		}
		last = b.Messages[i].Seq
	}
	return b, nil
}

func crc(sum uint32, data []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), data) // which returns a cached table
}

// Checksum covers the sequences, times, subjects, headers and payloads of some messages, in their order.
type Checksum struct {
	Messages uint64 `json:"messages"`
	CRC      uint32 `json:"crc32c"`
}

// Add extends the checksum by a message.
func (c *Checksum) Add(m *Message) {
	head := make([]byte, 0, 5*8)
	for _, n := range [...]uint64{
		m.Seq, uint64(m.Time), uint64(len(m.Subject)), uint64(len(m.Header)), uint64(len(m.Payload)),
	} {
		head = binary.LittleEndian.AppendUint64(head, n)
	}
	c.Messages++
	for _, part := range [...][]byte{head, m.Subject, m.Header, m.Payload} {
		c.CRC = crc(c.CRC, part)
	}
}
