package frame

import "github.com/trellismq/trellis/sdk/storage"

func logID(r *fieldCodec, number uint16, v *storage.LogID) { fixed(r, number, v[:]) }

func batch(r *fieldCodec, b *storage.Batch) {
	integer(r, 1, &b.Epoch)
	integer(r, 2, &b.Number)
	integer(r, 3, &b.Durability)
	list(r, 4, &b.Ops, operation)
}

func operation(r *fieldCodec, o *storage.Op) {
	integer(r, 1, &o.Kind)
	logID(r, 2, &o.Log)
	r.text(3, &o.Label)
	records(r, 4, &o.Records)
	list(r, 5, &o.Ranges, sequences)
	r.flag(6, &o.Erase)
	integer(r, 7, &o.Seq)
	nested(r, 8, &o.Document, document)
	r.flag(9, &o.Conditional)
	integer(r, 10, &o.Expect)
	r.flag(11, &o.Compress)
}

func sequences(r *fieldCodec, v *storage.Range) {
	integer(r, 1, &v.First)
	integer(r, 2, &v.Last)
}

func document(r *fieldCodec, d *storage.Document) {
	r.bytes(1, &d.Key)
	r.bytes(2, &d.Value)
	integer(r, 3, &d.Revision)
	integer(r, 4, &d.Sum)
}

func query(r *fieldCodec, q *storage.Query) {
	logID(r, 1, &q.Log)
	integer(r, 2, &q.From)
	integer(r, 3, &q.To)
	r.flag(4, &q.Reverse)
	numbers(r, 5, &q.Seqs)
	integer(r, 6, &q.Fields)
	integer(r, 7, &q.MaxRecords)
	integer(r, 8, &q.MaxBytes)
	r.texts(9, &q.Subjects)
}

// numbers encodes or decodes a list of integers, any of which may be zero.
func numbers(r *fieldCodec, number uint16, v *[]uint64) {
	list(r, number, v, func(r *fieldCodec, n *uint64) { integer(r, 1, n) })
}

func state(r *fieldCodec, s *storage.State) {
	integer(r, 1, &s.Epoch)
	integer(r, 2, &s.Number)
	integer(r, 3, &s.Logs)
	integer(r, 4, &s.Records)
	integer(r, 5, &s.Bytes)
	integer(r, 6, &s.Documents)
}

func opening(r *fieldCodec, o *storage.Opening) {
	integer(r, 1, &o.Epoch)
	nested(r, 2, &o.Previous, state)
	integer(r, 3, &o.Class)
	failure(r, 4, &o.Unwritable)
	list(r, 5, &o.Damage, damage)
}

func damage(r *fieldCodec, d *storage.Damage) {
	logID(r, 1, &d.Log)
	nested(r, 2, &d.Range, sequences)
	r.bytes(3, &d.Key)
	r.text(4, &d.Where)
	integer(r, 5, &d.Bytes)
	r.text(6, &d.Why)
	r.flag(7, &d.Acknowledged)
	r.flag(8, &d.Missing)
}

func logInfo(r *fieldCodec, l *storage.LogInfo) {
	logID(r, 1, &l.ID)
	r.text(2, &l.Label)
	integer(r, 3, &l.First)
	integer(r, 4, &l.Last)
	integer(r, 5, &l.Count)
	integer(r, 6, &l.Bytes)
	optional(r, 7, &l.Cut, cut)
	list(r, 8, &l.Damage, sequences)
}

func cut(r *fieldCodec, c *storage.Cut) {
	integer(r, 1, &c.After)
	integer(r, 2, &c.Bytes)
	r.flag(3, &c.Acknowledged)
}

func slice(r *fieldCodec, s *storage.CheckSlice) {
	r.bytes(1, &s.Cursor)
	integer(r, 2, &s.Bytes)
	list(r, 3, &s.Damage, damage)
}
