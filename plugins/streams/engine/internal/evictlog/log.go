package evictlog

const (
	// maxEntries is the length at which a log merges entries.
	maxEntries = 1024
	// precision is how many times more removals must follow an entry than it holds.
	precision = 24
)

// entry counts some removals, of which the lowest sequence is first.
type entry struct{ first, count uint64 }

// Log records removed sequences. The zero value is empty.
type Log struct {
	entries []entry // oldest first
	total   uint64
	highest uint64
}

// Add records the removal of a sequence.
func (l *Log) Add(seq uint64) {
	if len(l.entries) >= maxEntries {
		l.merge()
	}
	l.entries = append(l.entries, entry{seq, 1})
	l.total++
	l.highest = max(l.highest, seq)
}

func (l *Log) merge() {
	merged := l.entries[:1]
	later := l.total - merged[0].count
	for _, e := range l.entries[1:] {
		later -= e.count
		if last := &merged[len(merged)-1]; last.count+e.count <= later/precision {
			*last = entry{min(last.first, e.first), last.count + e.count}
		} else {
			merged = append(merged, e)
		}
	}
	l.entries = merged
}

// Highest returns the highest removed sequence, or 0.
func (l *Log) Highest() uint64 { return l.highest }

// CountAfter returns how many sequences above seq were removed. It is never too high. If sequences were removed in
// order, it is at most 4% too low, and exact if they were consecutive.
func (l *Log) CountAfter(seq uint64) (n uint64) {
	for _, e := range l.entries {
		if e.first > seq {
			n += e.count
		} else if span := seq - e.first; span < e.count {
			n += e.count - span - 1
		}
	}
	return n
}
