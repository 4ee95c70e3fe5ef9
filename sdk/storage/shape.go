package storage

import "fmt"

// Refusal returns the error for a batch that every store must refuse, whatever it contains: one that exceeds a limit or
// has a malformed operation. Otherwise it returns nil. It does not verify checksums.
func (b *Batch) Refusal(limits Limits) error {
	if len(b.Ops) == 0 {
		return &RefusedError{Number: b.Number, Op: -1, Err: fmt.Errorf("%w: it has no operations", ErrMalformed)}
	}
	if exceeds(len(b.Ops), limits.Ops) {
		err := fmt.Errorf("%w: %d operations, at most %d", ErrTooLarge, len(b.Ops), limits.Ops)
		return &RefusedError{Number: b.Number, Op: -1, Err: err}
	}
	if size := b.Size(); exceeds(size, limits.Batch) {
		err := fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, size, limits.Batch)
		return &RefusedError{Number: b.Number, Op: -1, Err: err}
	}
	for i := range b.Ops {
		if err := b.Ops[i].refusal(&limits); err != nil {
			return b.Refuse(i, err)
		}
	}
	return nil
}

// Refuse returns the error that refuses the batch because of the operation at index.
func (b *Batch) Refuse(index int, why error) *RefusedError {
	op := &b.Ops[index]
	return &RefusedError{Number: b.Number, Op: index, Kind: op.Kind, Log: op.Log, Err: why}
}

func exceeds(n, limit int) bool { return limit > 0 && n > limit }

// refusal returns an error if the operation is malformed or exceeds a limit.
func (op *Op) refusal(limits *Limits) error {
	switch op.Kind {
	case Create, Relabel:
		if exceeds(len(op.Label), limits.Label) {
			return fmt.Errorf("%w: label of %d bytes, at most %d", ErrTooLarge, len(op.Label), limits.Label)
		}
	case Append, Repair:
		return recordsRefusal(op.Records, limits)
	case Remove:
		return rangesRefusal(op.Ranges)
	case Put:
		return documentRefusal(&op.Document, limits)
	case Delete:
		return keyRefusal(op.Document.Key, limits)
	case TruncateBefore:
		if op.Seq > MaxSequence+1 {
			return fmt.Errorf("%w: last sequence %d exceeds the maximum", ErrSequence, op.Seq-1)
		}
	case Drop, TruncateAfter, Accept:
	default:
		return fmt.Errorf("%w: kind %d", ErrMalformed, op.Kind)
	}
	return nil
}

func recordsRefusal(records []Record, limits *Limits) error {
	if len(records) == 0 {
		return fmt.Errorf("%w: no records", ErrMalformed)
	}
	last := uint64(0)
	for i := range records {
		r := &records[i]
		if r.Seq <= last {
			return fmt.Errorf("%w: %d comes after %d", ErrSequence, r.Seq, last)
		}
		last = r.Seq
		switch {
		case r.Seq > MaxSequence:
			return fmt.Errorf("%w: %d exceeds the maximum sequence", ErrSequence, r.Seq)
		case exceeds(r.Size(), limits.Record):
			return fmt.Errorf("%w: record of %d bytes, at most %d", ErrTooLarge, r.Size(), limits.Record)
		case exceeds(len(r.Subject), limits.Subject):
			return fmt.Errorf("%w: subject of %d bytes, at most %d", ErrTooLarge, len(r.Subject), limits.Subject)
		case exceeds(len(r.Header), limits.Header):
			return fmt.Errorf("%w: header of %d bytes, at most %d", ErrTooLarge, len(r.Header), limits.Header)
		}
	}
	return nil
}

func rangesRefusal(ranges []Range) error {
	if len(ranges) == 0 {
		return fmt.Errorf("%w: no ranges", ErrMalformed)
	}
	last := uint64(0)
	for _, r := range ranges {
		if r.First <= last || r.Last < r.First {
			return fmt.Errorf("%w: range %d to %d after %d", ErrMalformed, r.First, r.Last, last)
		}
		last = r.Last
	}
	return nil
}

func documentRefusal(d *Document, limits *Limits) error {
	if limit := withDefault(limits.Document, MaxDocument); len(d.Value) > limit {
		return fmt.Errorf("%w: document of %d bytes, at most %d", ErrTooLarge, len(d.Value), limit)
	}
	if d.Revision == 0 {
		return fmt.Errorf("%w: a document without a revision", ErrMalformed)
	}
	if d.Revision > MaxSequence {
		return fmt.Errorf("%w: revision %d exceeds the maximum", ErrMalformed, d.Revision)
	}
	return keyRefusal(d.Key, limits)
}

func keyRefusal(key []byte, limits *Limits) error {
	if len(key) == 0 {
		return fmt.Errorf("%w: an empty key", ErrMalformed)
	}
	if limit := withDefault(limits.Key, MaxKey); len(key) > limit {
		return fmt.Errorf("%w: key of %d bytes, at most %d", ErrTooLarge, len(key), limit)
	}
	return nil
}

func withDefault(limit, otherwise int) int {
	if limit == 0 {
		return otherwise
	}
	return limit
}
