package storagetest

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// limitChecks test that a driver's declared limits are consistent and exact.
var limitChecks = []check{
	{"limits/are plausible", (*kit).limitsArePlausible},
	{"limits/hold exactly", (*kit).limitsHold},
}

// maxTestedBytes and maxTestedOps bound the batches that the kit builds. Larger limits are not tested.
const (
	maxTestedBytes = 64 << 20
	maxTestedOps   = 16 << 10
)

func (k *kit) limitsArePlausible() {
	l := k.Driver.Describe().Limits
	for _, limit := range []int{l.Batch, l.Ops, l.Record, l.Subject, l.Header, l.Document, l.Key, l.Label} {
		if limit < 0 {
			k.Errorf("a negative limit: %+v", l)
		}
	}
	if l.Document > storage.MaxDocument || l.Key > storage.MaxKey {
		k.Errorf("document limits exceed MaxDocument or MaxKey: %+v", l)
	}
	if l.Batch > 0 && (l.Record > l.Batch || l.Document > l.Batch) {
		k.Errorf("a batch holds less than one record or document: %+v", l)
	}
}

// limit is one of a driver's limits, and a function that builds operations of size n in the limit's unit.
type limit struct {
	name  string
	size  int
	build func(n int) []storage.Op
}

// testableLimits returns the driver's limits.
func (s *session) testableLimits() []limit {
	l := s.limits()
	otherwise := func(limit, fallback int) int {
		if limit == 0 {
			return fallback
		}
		return limit
	}
	next := func(r storage.Record) []storage.Op {
		r.Seq = s.model.Logs[logA].Last + 1
		return []storage.Op{{Kind: storage.Append, Log: logA, Records: []storage.Record{summed(r)}}}
	}
	return []limit{
		{"record", l.Record, func(n int) []storage.Op { return next(storage.Record{Payload: make([]byte, n)}) }},
		{"subject", l.Subject, func(n int) []storage.Op {
			return next(storage.Record{Subject: []byte(strings.Repeat("s", n))})
		}},
		{"header", l.Header, func(n int) []storage.Op { return next(storage.Record{Header: make([]byte, n)}) }},
		{"label", l.Label, func(n int) []storage.Op {
			return []storage.Op{{Kind: storage.Create, Log: logB, Label: strings.Repeat("l", n)}}
		}},
		{"key", otherwise(l.Key, storage.MaxKey), func(n int) []storage.Op {
			return []storage.Op{put(strings.Repeat("k", n), "v", 1)}
		}},
		{"document", otherwise(l.Document, storage.MaxDocument), func(n int) []storage.Op {
			return []storage.Op{put("k", strings.Repeat("v", n), 1)}
		}},
		{"operations", l.Ops, func(n int) []storage.Op {
			ops := make([]storage.Op, n)
			for i := range ops {
				ops[i] = put(fmt.Sprint(i%100), "", uint64(i+1))
			}
			return ops
		}},
		{"batch", l.Batch, func(n int) []storage.Op { return s.batchOf(n) }},
	}
}

// batchOf returns a batch of n bytes, in as many records as it takes.
func (s *session) batchOf(n int) []storage.Op {
	largest := s.limits().Record
	if largest == 0 {
		largest = max(1, n)
	}
	op := storage.Op{Kind: storage.Append, Log: logA}
	for seq := s.model.Logs[logA].Last + 1; n > 0; seq++ {
		r := storage.Record{Seq: seq, Payload: make([]byte, min(n, largest))}
		n -= len(r.Payload)
		op.Records = append(op.Records, summed(r))
	}
	return []storage.Op{op}
}

func (k *kit) limitsHold() {
	s := k.open()
	s.must(create(logA))
	for _, l := range s.testableLimits() {
		if l.size == 0 || l.size > maxTestedBytes || l.name == "operations" && l.size > maxTestedOps {
			continue
		}
		k.Logf("%s: at most %d", l.name, l.size)
		s.must(l.build(l.size)...)
		s.refuses(storage.ErrTooLarge, l.build(l.size+1)...)
		s.must(remove(logA, everything))
	}
	s.restart()
	s.verify()
}
