package epochs

import "slices"

// maxLength bounds a list, which is part of the stream's document.
const maxLength = 128

// Epoch is the sequences of one writer. It ends where the next one begins.
type Epoch struct {
	ID    uint32 // random
	First uint64
}

// List has the latest epochs of a copy, oldest first. It is never changed in place.
type List []Epoch

// Begin returns the list with a new epoch. That replaces any whose messages a crash has taken.
func (l List) Begin(e Epoch) List {
	earlier := slices.DeleteFunc(slices.Clone(l), func(other Epoch) bool { return other.First >= e.First })
	return append(earlier[max(len(earlier)+1-maxLength, 0):], e)
}

// NeverHad reports whether a sequence is from before the copy recorded epochs.
func (l List) NeverHad(seq uint64) bool {
	return len(l) == 0 || seq < l[0].First && len(l) < maxLength
}

// Common returns the highest sequence up to last that two copies have from the same writer, or 0. Both must have
// reached last.
func Common(a, b List, last uint64) uint64 {
	for i, e := range slices.Backward(a) {
		if j := slices.Index(b, e); j >= 0 && e.First <= last {
			return min(a.end(i, last), b.end(j, last))
		}
	}
	return 0
}

// end returns the last sequence of the ith epoch, up to a limit.
func (l List) end(i int, limit uint64) uint64 {
	if i+1 == len(l) {
		return limit
	}
	return min(l[i+1].First-1, limit)
}
