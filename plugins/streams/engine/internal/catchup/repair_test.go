package catchup

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// drawnLog is a log with a character for each sequence from 1: "." is a good record, "x" a damaged one, and "m" one
// whose file is missing. "!" fails the whole store, and "?" makes it blame a record that was not asked for. Like the
// file driver, it fails a read that covers any damage, and reports the whole damaged run.
type drawnLog struct {
	storage.Reader
	records string
}

func (l drawnLog) Logs(_ context.Context, id storage.LogID, _ int) ([]storage.LogInfo, error) {
	return []storage.LogInfo{{ID: id, First: 1, Last: uint64(len(l.records))}}, nil
}

func (l drawnLog) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	*f = storage.Frame{}
	for seq := q.From; seq <= min(q.To, uint64(len(l.records))); seq++ {
		kind := l.records[seq-1 : seq]
		damage := storage.Damage{Log: q.Log, Missing: kind == "m"}
		switch kind {
		case ".":
			f.Records = append(f.Records, storage.Record{Seq: seq})
			continue
		case "!":
			return storage.ErrRemote
		case "?":
			damage.Range = storage.Range{First: 99, Last: 99}
		default:
			damage.Range.First = uint64(len(strings.TrimRight(l.records[:seq], kind))) + 1
			damage.Range.Last = uint64(len(l.records) - len(strings.TrimLeft(l.records[seq:], kind)))
		}
		return &storage.DamageError{Damage: damage}
	}
	return nil
}

func TestSourceSaysThatItLacksARecordOnlyIfThatIsFinal(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		records     string
		first, last uint64
		copying     bool
		want        string // the pages, and whether a request has failed
	}{
		"no damage":                        {".....", 2, 4, false, "[2 3 4]"},
		"damage in the middle":             {"..xx.", 1, 5, false, "[1 2][5]"},
		"damage at the start":              {"xx...", 2, 4, false, "[3 4]"},
		"damage at the end":                {"..xx.", 2, 4, false, "[2][]"},
		"damage beyond both ends":          {"xxxx.", 2, 3, false, "[]"},
		"missing file":                     {"..m..", 1, 5, false, "[1 2] fails"},
		"missing file after damage":        {"xm...", 1, 2, false, " fails"},
		"store fails":                      {"..!..", 1, 5, false, " fails"},
		"store blames another record":      {"..?..", 1, 5, false, " fails"},
		"behind its Raft log":              {"..", 1, 3, false, "[1 2] fails"},
		"behind its Raft log, with damage": {".x", 1, 3, false, "[1] fails"},
		"unfinished copy":                  {"..", 1, 3, true, "[1 2]"},
		"unfinished copy without them":     {"..", 3, 4, true, "[]"},
	} {
		source := Source{
			Unrepaired: drawnLog{records: test.records}, Copying: func(context.Context) bool { return test.copying },
		}
		got := ""
		for rest := (storage.Range{First: test.first, Last: test.last}); rest.First != 0; {
			q := request{kind: askReadable, log: layout.Messages, span: rest}
			records, next, err := new(Copier).fetchPage(t.Context(), source.Answer, &q)
			if err != nil {
				got += " fails"
				break
			}
			var seqs []uint64
			for _, r := range records {
				seqs = append(seqs, r.Seq)
			}
			got += fmt.Sprint(seqs)
			rest.First = next
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
