package bolt

import (
	"encoding/binary"
	"errors"

	"github.com/trellismq/trellis/sdk/storage"
)

// A record is stored under its sequence, as: time, sum, length of subject, length of
// header, subject, header, payload.
const recordHead = 8 + 4 + 4 + 4

// errTruncated means that a stored value is too short.
var errTruncated = errors.New("it is cut off")

// errSum means that a stored value does not match its checksum.
var errSum = errors.New("its checksum is wrong")

func recordKey(seq uint64) []byte { return binary.BigEndian.AppendUint64(nil, seq) }

func appendRecord(b []byte, r *storage.Record) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(r.Time))
	b = binary.BigEndian.AppendUint32(b, r.Sum)
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Subject)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Header)))
	return append(append(append(b, r.Subject...), r.Header...), r.Payload...)
}

// readRecord reads a record, whose slices point into v, and checks it.
func readRecord(seq uint64, v []byte, r *storage.Record) error {
	if len(v) < recordHead {
		return errTruncated
	}
	subject, header := int(binary.BigEndian.Uint32(v[12:])), int(binary.BigEndian.Uint32(v[16:]))
	rest := v[recordHead:]
	if subject > len(rest) || header > len(rest)-subject {
		return errTruncated
	}
	*r = storage.Record{
		Seq: seq, Time: int64(binary.BigEndian.Uint64(v)), Sum: binary.BigEndian.Uint32(v[8:]),
		Subject: rest[:subject], Header: rest[subject : subject+header], Payload: rest[subject+header:],
	}
	if !r.Intact() {
		return errSum
	}
	return nil
}

// A document is stored under its key, as: revision, sum, value.
const documentHead = 8 + 4

func appendDocument(b []byte, d *storage.Document) []byte {
	b = binary.BigEndian.AppendUint64(b, d.Revision)
	b = binary.BigEndian.AppendUint32(b, d.Sum)
	return append(b, d.Value...)
}

// readDocument copies a document out of v, and checks it.
func readDocument(key, v []byte) (storage.Document, error) {
	if len(v) < documentHead {
		return storage.Document{}, errTruncated
	}
	d := storage.Document{
		Key: append([]byte(nil), key...), Revision: binary.BigEndian.Uint64(v), Sum: binary.BigEndian.Uint32(v[8:]),
		Value: append([]byte{}, v[documentHead:]...),
	}
	if !d.Intact() {
		return storage.Document{}, errSum
	}
	return d, nil
}

// A log's header is stored as: last sequence, number of records, their bytes, label.
const logHead = 8 + 8 + 8

type logHeader struct {
	last, count, bytes uint64
	label              string
}

func (h *logHeader) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, h.last)
	b = binary.BigEndian.AppendUint64(b, h.count)
	b = binary.BigEndian.AppendUint64(b, h.bytes)
	return append(b, h.label...)
}

func readLogHeader(v []byte) (h logHeader, err error) {
	if len(v) < logHead {
		return h, errTruncated
	}
	return logHeader{
		last: binary.BigEndian.Uint64(v), count: binary.BigEndian.Uint64(v[8:]), bytes: binary.BigEndian.Uint64(v[16:]),
		label: string(v[logHead:]),
	}, nil
}

// storedSize returns the size of a stored record as the contract counts it.
func storedSize(v []byte) uint64 { return uint64(max(len(v)-recordHead, 0)) }
