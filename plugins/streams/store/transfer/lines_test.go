package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// exported are the lines of a log.
func exported(t *testing.T, from storage.Reader, id storage.LogID) []byte {
	t.Helper()
	l, err := find(t.Context(), from, id)
	if err != nil || l == nil {
		t.Fatal(l, err)
	}
	var out bytes.Buffer
	if err := Export(t.Context(), from, l, &out, nil); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// What is exported and imported is the same, whatever bytes are in it.
func TestLines(t *testing.T) {
	from, to := original(t), open(t, nil)
	odd := storage.LogID{9}
	err := Target{from.Store, reopened(t, from)}.Write(t.Context(),
		storage.Op{Kind: storage.Create, Log: odd, Label: "\xfe <label>"},
		storage.Op{Kind: storage.Append, Log: odd, Records: []storage.Record{
			{Seq: 1, Time: -1 << 63, Subject: []byte("a.\xff.>"), Header: []byte{0}, Payload: []byte("\xff")},
			{Seq: storage.MaxSequence - 1, Time: 1<<63 - 1, Subject: []byte("<&>\u2028\"")},
		}})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []storage.LogID{whole, holes, emptied, shortened, fresh, odd} {
		lines := exported(t, from.Store, id)
		if _, err := Import(t.Context(), bytes.NewReader(lines), Target{to.Store, reopened(t, to)}, nil); err != nil {
			t.Fatalf("%v: %v", id, err)
		}
		if again := exported(t, to.Store, id); !bytes.Equal(again, lines) {
			t.Errorf("imported\n%sexported again\n%s", lines, again)
		}
		if _, err := Import(t.Context(), bytes.NewReader(lines), to, nil); !errors.Is(err, ErrExists) {
			t.Errorf("imported twice: %v", err)
		}
	}
	if line := `"subject":"<&>\u2028\""`; !strings.Contains(string(exported(t, to.Store, odd)), line) {
		t.Errorf("no %s in\n%s", line, exported(t, to.Store, odd))
	}
}

// Of lines that are not those of a log nothing is imported, and the line is named.
func TestWrongLines(t *testing.T) {
	const head = `{"log":"01000000000000000000000000000000","first":2,"last":5}` + "\n"
	const record = `{"seq":2,"time":"2026-01-02T03:04:05Z","subject":"a","payload":null}` + "\n"
	cases := map[string][]string{
		"line 1: ": {
			"", "orders", "{}", `{"log":"01"}`, `{"log":"zz000000000000000000000000000000","first":1,"last":0}`,
			strings.Replace(head, "2", "0", 1), strings.Replace(head, "5", "0", 1), strings.Replace(head, "5", "9223372036854775808", 1),
			strings.Replace(head, `"first"`, `"fist"`, 1), record,
		},
		"line 2: ": {
			head + "{}", head + head, head + "x", head + `{"seq":`, head + strings.Replace(record, "2", "1", 1), head + strings.Replace(record, "2", "6", 1),
			head + strings.Replace(record, "2026-", "1026-", 1), head + `{"seq":2,"subject":"a"}`,
			head + strings.Replace(record, "null", `"*"`, 1), head + strings.Replace(record, `"a"`, "7", 1),
		},
		"line 3: ": {head + record + record, head + record + `{"seq":3`},
	}
	to := open(t, nil)
	for where, all := range cases {
		for _, lines := range all {
			if _, err := Import(t.Context(), strings.NewReader(lines), to, nil); !errors.Is(err, ErrLines) || !strings.Contains(err.Error(), where) {
				t.Errorf("want %sof\n%s\ngot %v", where, lines, err)
			}
		}
	}
	if text := said(t, to.Store, true); text != "" {
		t.Errorf("imported %s", text)
	}
	if _, err := Import(t.Context(), strings.NewReader(head+record), to, nil); err != nil {
		t.Errorf("the lines that the others are made of: %v", err)
	}
}

// smallBatches is a store that refuses a batch of more than 2 MiB.
type smallBatches struct{ storage.Store }

func (s smallBatches) Submit(b *storage.Batch, done func(error)) error {
	if b.Size() > 2<<20 {
		return fmt.Errorf("a batch of %d bytes", b.Size())
	}
	return s.Store.Submit(b, done)
}

func TestLargeRecordsAreImportedInSmallBatches(t *testing.T) {
	t.Parallel()
	lines := `{"log":"01000000000000000000000000000000","first":1,"last":4}` + "\n"
	for seq := 1; seq <= 4; seq++ {
		lines += fmt.Sprintf(`{"seq":%d,"time":"2026-01-02T03:04:05Z","subject":"a","payload":"%s"}`+"\n",
			seq, strings.Repeat("A", 800<<10))
	}
	to := open(t, nil)
	to.Store = smallBatches{to.Store}
	if report, err := Import(t.Context(), strings.NewReader(lines), to, nil); err != nil || report.Records != 4 {
		t.Fatal(report, err)
	}
}

func FuzzLines(f *testing.F) {
	f.Add([]byte(`{"log":"01000000000000000000000000000000","label":{"base64":"/w=="},"first":1,"last":2}{"seq":1,"time":"2026-01-02T03:04:05Z","subject":"a"}`))
	f.Add([]byte(`{"log":"","first":1}`))
	f.Fuzz(func(t *testing.T, lines []byte) {
		last := uint64(0)
		l, err := readLines(bytes.NewReader(lines), func(r *storage.Record) error {
			if r.Seq <= last {
				t.Errorf("record %d after %d", r.Seq, last)
			}
			last = r.Seq
			return nil
		})
		if err == nil && last > l.Last {
			t.Errorf("record %d of a log up to %d", last, l.Last)
		}
		if err != nil && !errors.Is(err, ErrLines) {
			t.Error(err)
		}
	})
}

func TestExportThatIsCutAtALinesEndIsRefused(t *testing.T) {
	t.Parallel()
	from, to := original(t), open(t, nil)
	for _, id := range []storage.LogID{whole, holes, shortened} {
		lines := exported(t, from.Store, id)
		for i, b := range lines[:len(lines)-1] {
			if b != '\n' {
				continue
			}
			cut := string(lines[:i+1])
			variants := []string{cut, cut[:i], "\ufeff" + strings.ReplaceAll(cut, "\n", "\r\n")}
			if strings.Count(cut, "\n") > 1 {
				variants = append(variants, strings.TrimSpace(cut))
			}
			for _, text := range variants {
				if _, err := Import(t.Context(), strings.NewReader(text), to, nil); !errors.Is(err, ErrLines) {
					t.Fatalf("got %v for %q", err, text)
				}
			}
			if strings.Count(cut, "\n") == 5 {
				break
			}
		}
	}
	if text := said(t, to.Store, true); text != "" {
		t.Errorf("imported %s", text)
	}
}

func TestExportWithARemovedEndIsImportedHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	lines := string(exported(t, original(t).Store, shortened))
	for name, text := range map[string]string{
		"with BOM and CRLF": "\ufeff" + strings.ReplaceAll(lines, "\n", "\r\n"),
		"as by 0.11 or jq":  strings.ReplaceAll(lines, " \n", "\n"),
	} {
		to := open(t, nil)
		if _, err := Import(t.Context(), strings.NewReader(text), to, nil); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if again := string(exported(t, to.Store, shortened)); again != lines {
			t.Errorf("%s: exported again\n%s", name, again)
		}
	}
}

func TestFirstLineAloneAbandonsAnInterruptedImport(t *testing.T) {
	t.Parallel()
	lines, to := string(exported(t, original(t).Store, whole)), open(t, nil)
	mark := storage.Document{Key: store.UnfinishedKey(whole), Revision: 1}
	if err := to.Write(t.Context(), storage.Op{Kind: storage.Put, Document: mark}); err != nil {
		t.Fatal(err)
	}
	first := strings.SplitAfter(lines, "\n")[0]
	report, err := Import(t.Context(), strings.NewReader(first), Target{to.Store, reopened(t, to)}, nil)
	if err != nil || report.Records != 0 {
		t.Error(report, err)
	}
}
