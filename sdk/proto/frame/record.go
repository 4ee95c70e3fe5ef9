package frame

import (
	"encoding/binary"

	"github.com/trellismq/trellis/sdk/storage"
)

// recordHead is the size of a record's head: sequence, time, checksum, and the lengths of subject, header and payload.
const recordHead = 8 + 8 + 4 + 3*4

func appendRecords(b []byte, list []storage.Record) []byte {
	start := len(b)
	b = begin(b, Records, 0)
	for i := range list {
		r := &list[i]
		b = binary.LittleEndian.AppendUint64(b, r.Seq)
		b = binary.LittleEndian.AppendUint64(b, uint64(r.Time))
		b = binary.LittleEndian.AppendUint32(b, r.Sum)
		b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Subject)))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Header)))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Payload)))
		b = append(append(append(b, r.Subject...), r.Header...), r.Payload...)
	}
	return end(b, start, len(list))
}

// record reads the next item of a frame of records. Its parts point into the frame.
func (i *items) record(r *storage.Record) error {
	head := i.head(recordHead)
	if head == nil {
		return i.truncated()
	}
	subject := length(head[20:])
	header := length(head[24:])
	payload := length(head[28:])
	if !i.has(subject + header + payload) {
		return i.truncated()
	}
	r.Seq = binary.LittleEndian.Uint64(head)
	r.Time = int64(binary.LittleEndian.Uint64(head[8:]))
	r.Sum = binary.LittleEndian.Uint32(head[16:])
	r.Subject = i.part(subject)
	r.Header = i.part(header)
	r.Payload = i.part(payload)
	return nil
}

// readRecords reads a frame of records, which point into it.
func readRecords(b []byte) ([]storage.Record, error) {
	h, rest, err := open(b, Records)
	if err != nil {
		return nil, err
	}
	list := make([]storage.Record, rest.maxCount(h.Count, recordHead))
	for i := range list {
		if err := rest.record(&list[i]); err != nil {
			return nil, err
		}
	}
	if uint64(h.Count) > uint64(len(list)) {
		return nil, rest.truncated()
	}
	return list, rest.finish()
}

// records encodes or decodes a field that holds a frame of records.
func records(r *fieldCodec, number uint16, v *[]storage.Record) {
	if !r.reading {
		if len(*v) > 0 {
			start := len(r.b)
			r.put(number, 0)
			r.b = appendRecords(r.b, *v)
			r.complete(start)
		}
		return
	}
	*v = nil
	if from, to := r.find(number); to > 0 {
		list, err := readRecords(r.b[from:to:to])
		if err != nil {
			r.stop(err)
		}
		*v = list
	}
}

// page encodes or decodes the result of a store's Read. Decoding copies the records into p.
func page(r *fieldCodec, number uint16, p *storage.Frame) {
	if !r.reading {
		if len(p.Records) > 0 || p.More {
			start := len(r.b)
			r.put(number, 0)
			pageFields(r, p)
			r.complete(start)
		}
		return
	}
	p.Reset()
	if outer, found := r.enter(number); found {
		pageFields(r, p)
		r.leave(outer)
	}
}

func pageFields(r *fieldCodec, p *storage.Frame) {
	r.flag(1, &p.More)
	integer(r, 2, &p.Next)
	pageRecords(r, 3, p)
}

func pageRecords(r *fieldCodec, number uint16, p *storage.Frame) {
	if !r.reading {
		records(r, number, &p.Records)
		return
	}
	var list []storage.Record
	records(r, number, &list)
	for i := range list {
		p.Add(&list[i], storage.AllFields)
	}
}
