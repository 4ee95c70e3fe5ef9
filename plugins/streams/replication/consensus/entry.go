package consensus

import "github.com/trellismq/trellis/sdk/storage"

// entry is the content of a Raft command. An entry with epoch 0 begins a leader epoch. Any other holds steps, and
// applies only if it has the current epoch and the next number.
type entry struct {
	leaderEpoch, number uint64
	steps               [][]storage.Op
}

// encodeEntry encodes the replicated steps among the given ones.
func encodeEntry(group GroupID, leaderEpoch, number uint64, steps []step) []byte {
	size, count := 32, 0
	for i := range steps {
		if len(steps[i].ops) > 0 {
			size += steps[i].size
			count++
		}
	}
	e := make(encoder, 0, size).byte(format).uint(leaderEpoch).uint(number).uint(uint64(count))
	for i := range steps {
		if ops := steps[i].ops; len(ops) > 0 {
			e = e.uint(uint64(len(ops)))
			for k := range ops {
				e = e.op(group, &ops[k])
			}
		}
	}
	return e
}

// encodedSize estimates the bytes that a step takes in an entry.
func encodedSize(ops []storage.Op) int {
	size := 0
	for i := range ops {
		op := &ops[i]
		size += 32 + len(op.Label) + len(op.Document.Key) + len(op.Document.Value) + 8*len(op.Ranges)
		for k := range op.Records {
			size += op.Records[k].Size() + 10
		}
	}
	return size
}

func (e encoder) op(group GroupID, op *storage.Op) encoder {
	ownLog := GroupID(op.Log[:len(group)]) == group
	e = e.byte(byte(op.Kind)).flags(ownLog, op.Compress, op.Erase, op.Conditional)
	if op.Kind == storage.Put || op.Kind == storage.Delete {
		return e.bytes(op.Document.Key).bytes(op.Document.Value).uint(op.Document.Revision).uint(op.Expect)
	}
	if ownLog {
		e = e.byte(op.Log[len(group)])
	} else {
		e = append(e, op.Log[:]...)
	}
	switch op.Kind {
	case storage.Create:
		e = e.string(op.Label)
	case storage.Append, storage.Repair:
		e = e.uint(uint64(len(op.Records)))
		var seq uint64
		var time int64
		for i := range op.Records {
			r := &op.Records[i]
			e = e.uint(r.Seq - seq).int(r.Time - time).bytes(r.Subject).bytes(r.Header).bytes(r.Payload)
			seq = r.Seq
			time = r.Time
		}
	case storage.Remove:
		e = e.uint(uint64(len(op.Ranges)))
		var last uint64
		for _, r := range op.Ranges {
			e = e.uint(r.First - last).uint(r.Last - r.First)
			last = r.Last
		}
	case storage.TruncateBefore, storage.TruncateAfter:
		e = e.uint(op.Seq)
	}
	return e
}

// decodeEntry decodes an entry. The operations alias data.
func decodeEntry(group GroupID, data []byte) (entry, error) {
	d := newDecoder(data)
	e := entry{leaderEpoch: d.uint(), number: d.uint()}
	e.steps = make([][]storage.Op, d.count(1))
	for i := range e.steps {
		e.steps[i] = make([]storage.Op, d.count(3))
		for k := range e.steps[i] {
			d.op(group, &e.steps[i][k])
		}
	}
	return e, d.finish()
}

// entryHeader decodes only the epoch and number of an entry.
func entryHeader(data []byte) (leaderEpoch, number uint64, err error) {
	d := newDecoder(data)
	leaderEpoch = d.uint()
	number = d.uint()
	return leaderEpoch, number, d.err
}

func (d *decoder) op(group GroupID, op *storage.Op) {
	var ownLog bool
	op.Kind = storage.OpKind(d.byte())
	d.flags(&ownLog, &op.Compress, &op.Erase, &op.Conditional)
	if op.Kind == storage.Put || op.Kind == storage.Delete {
		op.Document = storage.Document{Key: d.bytes(), Value: d.bytes(), Revision: d.uint()}
		op.Expect = d.uint()
		return
	}
	if ownLog {
		op.Log[copy(op.Log[:], group[:])] = d.byte()
	} else {
		copy(op.Log[:], d.take(uint64(len(op.Log))))
	}
	switch op.Kind {
	case storage.Create:
		op.Label = d.string()
	case storage.Append, storage.Repair:
		op.Records = make([]storage.Record, d.count(5))
		var seq uint64
		var time int64
		for i := range op.Records {
			seq += d.uint()
			time += d.int()
			r := &op.Records[i]
			r.Seq = seq
			r.Time = time
			r.Subject = d.bytes()
			r.Header = d.bytes()
			r.Payload = d.bytes()
		}
	case storage.Remove:
		op.Ranges = make([]storage.Range, d.count(2))
		var last uint64
		for i := range op.Ranges {
			first := last + d.uint()
			last = first + d.uint()
			op.Ranges[i] = storage.Range{First: first, Last: last}
		}
	case storage.TruncateBefore, storage.TruncateAfter:
		op.Seq = d.uint()
	case storage.Drop, storage.Accept:
	default:
		d.fail("unknown operation")
	}
}
