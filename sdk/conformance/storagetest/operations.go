package storagetest

import (
	"bytes"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// Log IDs for the checks. The first byte alone does not determine their order.
var (
	logA = storage.LogID{0x00, 15: 0x01}
	logB = storage.LogID{0x00, 15: 0xff}
	logC = storage.LogID{0x01, 15: 0x00}
	logD = storage.LogID{0xff, 15: 0x07}
)

// everything is the largest possible range.
var everything = storage.Range{First: 1, Last: ^uint64(0)}

func create(log storage.LogID) storage.Op {
	return storage.Op{Kind: storage.Create, Log: log, Label: "ORDERS/" + log.String()[:4]}
}

func drop(log storage.LogID) storage.Op { return storage.Op{Kind: storage.Drop, Log: log} }

func accept(log storage.LogID) storage.Op { return storage.Op{Kind: storage.Accept, Log: log} }

// add appends records with these sequences.
func add(log storage.LogID, seqs ...uint64) storage.Op { return addVersion(log, 0, seqs...) }

// addVersion appends records whose contents depend on version, to distinguish reused sequences.
func addVersion(log storage.LogID, version int, seqs ...uint64) storage.Op {
	op := storage.Op{Kind: storage.Append, Log: log}
	for _, seq := range seqs {
		op.Records = append(op.Records, record(log, version, seq))
	}
	return op
}

// repair returns a Repair operation whose records differ from those of add.
func repair(log storage.LogID, seqs ...uint64) storage.Op {
	op := addVersion(log, 7, seqs...)
	op.Kind = storage.Repair
	return op
}

// record returns a record whose size and contents are derived from the arguments.
func record(log storage.LogID, version int, seq uint64) storage.Record {
	r := storage.Record{
		Seq:     seq,
		Time:    1_700_000_000_000_000_000 + int64(seq),
		Subject: fmt.Appendf(nil, "orders.%x.%d", log[15], seq%5),
		Header:  fmt.Appendf(nil, "NATS/1.0\r\nVersion: %d\r\n\r\n", version),
		Payload: bytes.Repeat(fmt.Appendf(nil, "%v %d %d\n", log, version, seq), int(seq%4)),
	}
	return summed(r)
}

// summed returns the record with its checksum set.
func summed(r storage.Record) storage.Record {
	r.Sum = storage.RecordSum(&r)
	return r
}

func remove(log storage.LogID, ranges ...storage.Range) storage.Op {
	return storage.Op{Kind: storage.Remove, Log: log, Ranges: ranges}
}

func erase(log storage.LogID, ranges ...storage.Range) storage.Op {
	op := remove(log, ranges...)
	op.Erase = true
	return op
}

// one is a range of one sequence.
func one(seq uint64) storage.Range { return storage.Range{First: seq, Last: seq} }

func before(log storage.LogID, seq uint64) storage.Op {
	return storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: seq}
}

func after(log storage.LogID, seq uint64) storage.Op {
	return storage.Op{Kind: storage.TruncateAfter, Log: log, Seq: seq}
}

func put(key, value string, revision uint64) storage.Op {
	d := storage.Document{Key: []byte(key), Value: []byte(value), Revision: revision}
	d.Sum = storage.DocumentSum(&d)
	return storage.Op{Kind: storage.Put, Document: d}
}

func del(key string) storage.Op {
	return storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(key)}}
}

// ifRevision makes an operation on a document conditional.
func ifRevision(revision uint64, op storage.Op) storage.Op {
	op.Conditional = true
	op.Expect = revision
	return op
}

// upTo lists the sequences from first to last.
func upTo(first, last uint64) []uint64 {
	var seqs []uint64
	for seq := first; seq <= last; seq++ {
		seqs = append(seqs, seq)
	}
	return seqs
}
