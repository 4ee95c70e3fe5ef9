package storagetest

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// script is a sequence of batches, of which the last may be refused. The model determines what the store should hold
// after each. The expectations here are stated separately, to catch mistakes in the model itself.
type script struct {
	name    string
	batches [][]storage.Op
	refused error  // why the last batch is refused; nil if it is applied
	op      int    // index of the refused operation
	state   *state // expected final state of log A
	needs   storage.Capability
}

// state is the expected state of a log.
type state struct{ first, last, count uint64 }

type batch = []storage.Op

const maxSeq = storage.MaxSequence

var scripts = []script{
	{name: "create", batches: []batch{{create(logA)}}, state: &state{1, 0, 0}},
	{name: "create without a label", batches: []batch{{{Kind: storage.Create, Log: logA}}}, state: &state{1, 0, 0}},
	{
		name: "create logs with equal labels",
		batches: []batch{
			{{Kind: storage.Create, Log: logB, Label: "x"}, {Kind: storage.Create, Log: logA, Label: "x"}},
		},
	},
	{name: "create the log of zeros", batches: []batch{{create(storage.LogID{})}, {add(storage.LogID{}, 1)}}},
	{name: "create twice", batches: []batch{{create(logA)}, {create(logA)}}, refused: storage.ErrLogExists},
	{
		name:    "create twice in a batch",
		batches: []batch{{create(logB), create(logA), create(logA)}},
		refused: storage.ErrLogExists, op: 2,
	},
	{name: "drop", batches: []batch{{create(logA), create(logB)}, {add(logA, 1, 2), add(logB, 1)}, {drop(logA)}}},
	{name: "drop an empty log", batches: []batch{{create(logA)}, {drop(logA)}}},
	{name: "drop nothing", batches: []batch{{drop(logA)}}, refused: storage.ErrNoLog},
	{
		name:    "drop twice in a batch",
		batches: []batch{{create(logA)}, {drop(logA), drop(logA)}},
		refused: storage.ErrNoLog, op: 1,
	},
	{
		name:    "a dropped log begins anew",
		batches: []batch{{create(logA)}, {add(logA, 5, 6)}, {drop(logA)}, {create(logA)}, {addVersion(logA, 1, 2)}},
		state:   &state{2, 2, 1},
	},
	{
		name:    "drop and create in a batch",
		batches: []batch{{create(logA)}, {add(logA, 5, 6)}, {drop(logA), create(logA), addVersion(logA, 1, 5)}},
		state:   &state{5, 5, 1},
	},
	{name: "create, append and drop in a batch", batches: []batch{{create(logA), add(logA, 1), drop(logA)}}},

	{name: "append", batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {add(logA, 4)}}, state: &state{1, 4, 4}},
	{name: "append in a batch with create", batches: []batch{{create(logA), add(logA, 1, 2)}}, state: &state{1, 2, 2}},
	{
		name:    "append twice in a batch",
		batches: []batch{{create(logA), add(logA, 1), add(logA, 2, 3)}},
		state:   &state{1, 3, 3},
	},
	{
		name: "append to several logs",
		batches: []batch{
			{create(logA), create(logB), create(logC)},
			{add(logC, 1), add(logA, 1, 2), add(logB, 4), add(logA, 3)},
		},
		state: &state{1, 3, 3},
	},
	{
		name:    "append with gaps",
		batches: []batch{{create(logA)}, {add(logA, 3, 5, 900)}, {add(logA, 1000)}},
		state:   &state{3, 1000, 4},
	},
	{
		name:    "append with huge gaps",
		batches: []batch{{create(logA)}, {add(logA, 1, 1<<33, 1<<62)}, {add(logA, maxSeq-1, maxSeq)}},
		state:   &state{1, maxSeq, 5},
	},
	{name: "append to no log", batches: []batch{{add(logA, 1)}}, refused: storage.ErrNoLog},
	{
		name:    "append the last again",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {add(logA, 2)}},
		refused: storage.ErrSequence,
	},
	{
		name:    "append below the last",
		batches: []batch{{create(logA)}, {add(logA, 1, 9)}, {add(logA, 4)}},
		refused: storage.ErrSequence,
	},
	{
		name:    "append into the batch's own",
		batches: []batch{{create(logA)}, {add(logA, 1, 2), add(logA, 2)}},
		refused: storage.ErrSequence, op: 1,
	},
	{
		name:    "append after the last was removed",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {remove(logA, one(2))}, {add(logA, 2)}},
		refused: storage.ErrSequence,
	},
	{
		name:    "append sequences that fall",
		batches: []batch{{create(logA)}, {add(logA, 2, 1)}},
		refused: storage.ErrSequence,
	},
	{name: "append sequence 0", batches: []batch{{create(logA)}, {add(logA, 0)}}, refused: storage.ErrSequence},
	{
		name:    "append beyond the highest sequence",
		batches: []batch{{create(logA)}, {add(logA, maxSeq+1)}},
		refused: storage.ErrSequence,
	},
	{name: "append nothing", batches: []batch{{create(logA)}, {add(logA)}}, refused: storage.ErrMalformed},

	{
		name:    "remove one",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {remove(logA, one(2))}},
		state:   &state{1, 3, 2},
	},
	{
		name:    "remove the first",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {remove(logA, one(1))}},
		state:   &state{2, 3, 2},
	},
	{
		name:    "remove the last",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {remove(logA, one(3))}},
		state:   &state{1, 3, 2},
	},
	{
		name: "remove ranges",
		batches: []batch{
			{create(logA)},
			{add(logA, upTo(1, 30)...)},
			{remove(logA, storage.Range{First: 2, Last: 4}, one(5), storage.Range{First: 20, Last: 29})},
		},
		state: &state{1, 30, 16},
	},
	{
		name:    "remove all",
		batches: []batch{{create(logA)}, {add(logA, upTo(1, 30)...)}, {remove(logA, everything)}},
		state:   &state{31, 30, 0},
	},
	{
		name:    "remove all and go on",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {remove(logA, everything)}, {add(logA, 3)}},
		state:   &state{3, 3, 1},
	},
	{
		name: "remove what is not there",
		batches: []batch{
			{create(logA)},
			{add(logA, 5, 9)},
			{
				remove(logA, storage.Range{First: 1, Last: 4}, storage.Range{First: 6, Last: 8},
					storage.Range{First: 10, Last: 1 << 60}),
			},
		},
		state: &state{5, 9, 2},
	},
	{
		name: "remove twice",
		batches: []batch{
			{create(logA)},
			{add(logA, 1, 2, 3)},
			{remove(logA, one(2))},
			{remove(logA, storage.Range{First: 1, Last: 2})},
		},
		state: &state{3, 3, 1},
	},
	{
		name:    "remove from an empty log",
		batches: []batch{{create(logA)}, {remove(logA, everything)}},
		state:   &state{1, 0, 0},
	},
	{
		name:    "remove what the batch appends",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3), remove(logA, one(2)), add(logA, 4)}},
		state:   &state{1, 4, 3},
	},
	{
		name:    "remove and append in a batch",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {add(logA, 4), remove(logA, one(1))}},
		state:   &state{2, 4, 3},
	},
	{
		name: "remove over a huge gap",
		batches: []batch{
			{create(logA)},
			{add(logA, 1, 1<<40, 1<<62)},
			{remove(logA, storage.Range{First: 2, Last: 1 << 61})},
		},
		state: &state{1, 1 << 62, 2},
	},
	{name: "remove from no log", batches: []batch{{remove(logA, one(1))}}, refused: storage.ErrNoLog},
	{name: "remove no range", batches: []batch{{create(logA)}, {remove(logA)}}, refused: storage.ErrMalformed},
	{
		name:    "remove an empty range",
		batches: []batch{{create(logA)}, {remove(logA, storage.Range{First: 3, Last: 2})}},
		refused: storage.ErrMalformed,
	},
	{
		name:    "remove overlapping ranges",
		batches: []batch{{create(logA)}, {remove(logA, storage.Range{First: 1, Last: 3}, one(3))}},
		refused: storage.ErrMalformed,
	},
	{
		name:    "erase",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {erase(logA, one(2))}},
		state:   &state{1, 3, 2}, needs: storage.Erases,
	},
	{
		name:    "relabel",
		batches: []batch{{create(logA)}, {add(logA, 1), {Kind: storage.Relabel, Log: logA, Label: "another"}}},
		state:   &state{1, 1, 1}, needs: storage.Relabels,
	},
	{
		name:    "erase what the batch appends",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3), erase(logA, storage.Range{First: 2, Last: 3})}},
		state:   &state{1, 3, 1}, needs: storage.Erases,
	},

	{
		name:    "truncate before",
		batches: []batch{{create(logA)}, {add(logA, upTo(1, 30)...)}, {before(logA, 17)}},
		state:   &state{17, 30, 14},
	},
	{
		name:    "truncate before the first",
		batches: []batch{{create(logA)}, {add(logA, 5, 6)}, {before(logA, 5)}},
		state:   &state{5, 6, 2},
	},
	{
		name:    "truncate before nothing",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {before(logA, 0)}, {before(logA, 1)}},
		state:   &state{1, 2, 2},
	},
	{
		name:    "truncate before the end",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {before(logA, 3)}},
		state:   &state{3, 2, 0},
	},
	{
		name:    "truncate before what is to come",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {before(logA, 100)}, {add(logA, 100)}},
		state:   &state{100, 100, 1},
	},
	{
		name:    "truncate before what is to come, and append below",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {before(logA, 100)}, {add(logA, 99)}},
		refused: storage.ErrSequence,
	},
	{
		name:    "truncate an empty log before",
		batches: []batch{{create(logA)}, {before(logA, 100)}},
		state:   &state{100, 99, 0},
	},
	{
		name:    "truncate before in a huge gap",
		batches: []batch{{create(logA)}, {add(logA, 1, 1<<62)}, {before(logA, 1<<61)}},
		state:   &state{1 << 62, 1 << 62, 1},
	},
	{
		name:    "truncate before everything",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {before(logA, maxSeq+1)}},
		state:   &state{maxSeq + 1, maxSeq, 0},
	},
	{
		name:    "truncate before beyond the highest sequence",
		batches: []batch{{create(logA)}, {before(logA, maxSeq+2)}},
		refused: storage.ErrSequence,
	},
	{name: "truncate before in no log", batches: []batch{{before(logA, 1)}}, refused: storage.ErrNoLog},

	{
		name:    "truncate after",
		batches: []batch{{create(logA)}, {add(logA, upTo(1, 30)...)}, {after(logA, 17)}},
		state:   &state{1, 17, 17},
	},
	{
		name:    "truncate after, and use the sequences again",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {after(logA, 1)}, {addVersion(logA, 1, 2, 3, 4)}},
		state:   &state{1, 4, 4},
	},
	{
		name:    "truncate after and append in a batch",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {after(logA, 1), addVersion(logA, 1, 2), add(logA, 9)}},
		state:   &state{1, 9, 3},
	},
	{
		name:    "append and truncate after in a batch",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3), after(logA, 2), addVersion(logA, 1, 3)}},
		state:   &state{1, 3, 3},
	},
	{
		name:    "truncate after, within a gap",
		batches: []batch{{create(logA)}, {add(logA, 1, 9)}, {after(logA, 5)}, {addVersion(logA, 1, 6)}},
		state:   &state{1, 6, 2},
	},
	{
		name:    "truncate after 0",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {after(logA, 0)}, {addVersion(logA, 1, 1)}},
		state:   &state{1, 1, 1},
	},
	{
		name: "truncate after the last",
		batches: []batch{
			{create(logA)},
			{add(logA, 1, 2)},
			{after(logA, 2)},
			{after(logA, 1<<60)},
			{after(logA, ^uint64(0))},
		},
		state: &state{1, 2, 2},
	},
	{
		name:    "truncate after below the first",
		batches: []batch{{create(logA)}, {add(logA, 8, 9)}, {after(logA, 3)}, {addVersion(logA, 1, 4)}},
		state:   &state{4, 4, 1},
	},
	{
		name: "truncate an emptied log after",
		batches: []batch{
			{create(logA)},
			{add(logA, upTo(1, 9)...)},
			{remove(logA, everything)},
			{after(logA, 3)},
			{addVersion(logA, 1, 4)},
		},
		state: &state{4, 4, 1},
	},
	{
		name: "truncate after what was removed",
		batches: []batch{
			{create(logA)},
			{add(logA, upTo(1, 9)...)},
			{remove(logA, storage.Range{First: 3, Last: 7})},
			{after(logA, 5)},
			{addVersion(logA, 1, 6, 7)},
		},
		state: &state{1, 7, 4},
	},
	{
		name: "truncate at both ends",
		batches: []batch{
			{create(logA)},
			{add(logA, upTo(1, 9)...)},
			{before(logA, 4), after(logA, 6)},
			{addVersion(logA, 1, 7)},
		},
		state: &state{4, 7, 4},
	},
	{name: "truncate after in no log", batches: []batch{{after(logA, 1)}}, refused: storage.ErrNoLog},

	{name: "accept", batches: []batch{{create(logA)}, {accept(logA)}}, state: &state{1, 0, 0}},
	{name: "accept in no log", batches: []batch{{accept(logA)}}, refused: storage.ErrNoLog},
	{
		name:    "repair what is not damaged",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {repair(logA, 1, 2)}},
		state:   &state{1, 2, 2},
	},
	{
		name:    "repair what was removed",
		batches: []batch{{create(logA)}, {add(logA, 1, 2, 3)}, {remove(logA, one(2))}, {repair(logA, 2)}},
		state:   &state{1, 3, 2},
	},
	{
		name:    "repair what never was",
		batches: []batch{{create(logA)}, {add(logA, 1, 2)}, {repair(logA, 2, 3)}},
		refused: storage.ErrSequence,
	},
	{name: "repair in no log", batches: []batch{{repair(logA, 1)}}, refused: storage.ErrNoLog},

	{name: "put", batches: []batch{{put("k", "v", 1)}}},
	{name: "put an empty value", batches: []batch{{put("k", "", 1)}}},
	{
		name: "put many, unordered",
		batches: []batch{
			{put("b", "2", 1), put("a", "1", 2), put("\x00", "0", 3)},
			{put("\xff\xff", "4", 1), put("a\x00", "3", 1), put("B", "5", 9)},
			{put("a/b", "6", 1), put("aa", "7", 1)},
		},
	},
	{name: "put again", batches: []batch{{put("k", "v", 5)}, {put("k", "w", 6)}, {put("k", "x", 2)}}},
	{name: "put twice in a batch", batches: []batch{{put("k", "v", 1), put("k", "w", 2)}}},
	{
		name:    "put a long key",
		batches: []batch{{put(strings.Repeat("k", 300), "v", 1)}, {put(strings.Repeat("k", 301), "w", 1)}},
	},
	{
		name:    "put the highest revision",
		batches: []batch{{put("k", "v", maxSeq)}, {ifRevision(maxSeq, put("k", "w", 1))}},
	},
	{name: "put without a revision", batches: []batch{{put("k", "v", 0)}}, refused: storage.ErrMalformed},
	{name: "put without a key", batches: []batch{{put("", "v", 1)}}, refused: storage.ErrMalformed},
	{name: "put where there is nothing", batches: []batch{{ifRevision(0, put("k", "v", 1))}}},
	{
		name:    "put where there is something",
		batches: []batch{{put("k", "v", 1)}, {ifRevision(0, put("k", "w", 2))}},
		refused: storage.ErrRevision,
	},
	{
		name:    "put at a revision",
		batches: []batch{{put("k", "v", 3)}, {ifRevision(3, put("k", "w", 9))}, {ifRevision(9, put("k", "x", 10))}},
	},
	{
		name:    "put at another revision",
		batches: []batch{{put("k", "v", 3)}, {ifRevision(2, put("k", "w", 4))}},
		refused: storage.ErrRevision,
	},
	{
		name:    "put at a revision that is gone",
		batches: []batch{{put("k", "v", 3)}, {del("k")}, {ifRevision(3, put("k", "w", 4))}},
		refused: storage.ErrRevision,
	},
	{
		name: "put at the batch's own revision",
		batches: []batch{
			{
				put("k", "v", 3), ifRevision(3, put("k", "w", 4)),
				ifRevision(4, del("k")), ifRevision(0, put("k", "x", 1)),
			},
		},
	},
	{
		name:    "put at a revision that the batch has changed",
		batches: []batch{{put("k", "v", 3)}, {put("k", "w", 4), ifRevision(3, put("k", "x", 5))}},
		refused: storage.ErrRevision, op: 1,
	},
	{name: "delete", batches: []batch{{put("k", "v", 1), put("l", "w", 1)}, {del("k")}}},
	{name: "delete nothing", batches: []batch{{del("k")}}},
	{name: "delete nothing, conditionally", batches: []batch{{ifRevision(0, del("k"))}}},
	{name: "delete at a revision", batches: []batch{{put("k", "v", 7)}, {ifRevision(7, del("k"))}}},
	{
		name:    "delete at another revision",
		batches: []batch{{put("k", "v", 7)}, {ifRevision(6, del("k"))}},
		refused: storage.ErrRevision,
	},
	{
		name:    "delete what should not be there",
		batches: []batch{{put("k", "v", 7)}, {ifRevision(0, del("k"))}},
		refused: storage.ErrRevision,
	},
	{name: "delete and put in a batch", batches: []batch{{put("k", "v", 7)}, {del("k"), put("k", "w", 1)}}},
	{name: "delete without a key", batches: []batch{{del("")}}, refused: storage.ErrMalformed},

	{name: "an empty batch", batches: []batch{{}}, refused: storage.ErrMalformed, op: -1},
	{name: "an operation without a kind", batches: []batch{{create(logA), {}}}, refused: storage.ErrMalformed, op: 1},
	{name: "an operation of no known kind", batches: []batch{{{Kind: 200}}}, refused: storage.ErrMalformed},
	{
		name: "refused at the end, changed nothing",
		batches: []batch{
			{create(logA), create(logB), add(logA, 1, 2, 3), add(logB, 1), put("k", "v", 1), put("l", "w", 1)},
			{
				create(logC), add(logC, 1), add(logA, 4), remove(logA, one(2)), before(logA, 2), drop(logB),
				put("k", "x", 2), del("l"), put("m", "n", 1),
				after(logA, 3), addVersion(logA, 1, 4), ifRevision(9, put("o", "p", 1)),
			},
		},
		refused: storage.ErrRevision, op: 11, state: &state{1, 3, 3},
	},
}

// copied returns a batch with its own record slices, because a store may fill in checksums and other tests run the same
// script.
func copied(b batch) batch {
	b = slices.Clone(b)
	for i := range b {
		b[i].Records = slices.Clone(b[i].Records)
	}
	return b
}

// run runs a script, and compares the store with the model after each batch, after a refusal, after Reopen, and after
// Close and Open.
func (c script) run(k *kit) {
	s := k.open()
	if missing := c.needs &^ s.driver.Describe().Capabilities; missing != 0 {
		k.skip("the driver does not declare the capability")
	}
	last := len(c.batches) - 1
	for i, ops := range c.batches {
		ops = copied(ops)
		if i == last && c.refused != nil {
			s.refuses(c.refused, ops...)
			if op := s.refusedAt; op != c.op {
				k.Errorf("refused at operation %d, want %d", op, c.op)
			}
			break
		}
		s.must(ops...)
		s.verify()
	}
	s.checkState(c.state)
	s.reopen()
	s.verify()
	s.restart()
	s.verify()
	if s.persistent() {
		s.checkState(c.state)
	}
}
