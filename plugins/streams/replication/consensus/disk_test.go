package consensus

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// storedLog is a store with only a Raft log. Each character stands for one entry, from index 1 on: "e" is readable, "x"
// is damaged, "?" cannot be read because the whole store is damaged, "!" meets an I/O error, and " " is absent.
type storedLog struct {
	storage.Store
	entries string
}

var errIO = errors.New("input/output error")

func (l storedLog) info() *storage.LogInfo {
	info := &storage.LogInfo{First: 1, Last: uint64(len(l.entries))}
	for _, entry := range l.entries {
		if entry != ' ' {
			info.Count++
		} else if info.Count == 0 {
			info.First++
		}
	}
	return info
}

// Read returns pages of one record.
func (l storedLog) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	*f = storage.Frame{Next: q.From + 1, More: q.From < uint64(len(l.entries))}
	if q.From > uint64(len(l.entries)) {
		return nil
	}
	switch l.entries[q.From-1] {
	case 'e':
		f.Records = []storage.Record{{Seq: q.From, Time: 1, Subject: []byte{entryNoop}}}
	case 'x':
		return &storage.DamageError{Range: storage.Range{First: q.From, Last: q.From}}
	case '?':
		return new(storage.DamageError)
	case '!':
		return errIO
	}
	return nil
}

func TestLogIsKeptOnlyIfItHasAllEntriesAfterThePosition(t *testing.T) {
	t.Parallel()
	const applied, damaged = 3, "damaged"
	for _, test := range []struct {
		name, entries string
		cut           *storage.Cut
		want          string
	}{
		{"whole", "eeeee", nil, "1 to 5"},
		{"all applied", "eee", nil, "1 to 3"},
		{"trimmed up to the position", "   ee", nil, "4 to 5"},
		{"trimmed to nothing", "   ", nil, "4 to 3"},
		{"new after a copy", "", nil, "4 to 3"},
		{"an unfinished write is cut off", "eeee", &storage.Cut{}, "1 to 4, accepted"},
		{"from an empty log", "", &storage.Cut{}, "4 to 3, accepted"},
		{"applied entries are damaged", "xexee", nil, "4 to 5, truncated before 4"},
		{"all entries are applied and damaged", "xxx", nil, "4 to 3, truncated before 4"},

		{"a finished write is cut off", "eeee", &storage.Cut{Acknowledged: true}, damaged},
		{"a later entry is damaged", "eeexe", nil, damaged},
		{"the damage has no place", "e?eee", nil, damaged},
		{"it begins too late", "    e", nil, damaged},
		{"it is empty beyond the position", "    ", nil, damaged},
		{"an entry is missing", "eee e", nil, damaged},
		{"the last one is missing", "eeee ", nil, damaged},
		{"it ends before the position", "ee", nil, damaged},
		{"a read fails", "e!eee", nil, errIO.Error()},
	} {
		stored := storedLog{entries: test.entries}
		d := &disk{log: &raftLog{writer: &writer{store: stored}, budget: new(logBudget), first: 1}}
		info := stored.info()
		info.Cut = test.cut
		repairs, err := d.loadLog(t.Context(), info, &position{index: applied})
		first, last, _ := d.log.extent()
		got := fmt.Sprintf("%d to %d", first, last)
		for _, op := range repairs {
			switch op.Kind {
			case storage.Accept:
				got += ", accepted"
			case storage.TruncateBefore:
				got += fmt.Sprint(", truncated before ", op.Seq)
			}
		}
		if isDamage(err) {
			got = damaged
		} else if err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}
