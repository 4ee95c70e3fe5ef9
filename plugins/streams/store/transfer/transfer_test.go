package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
)

// open opens a fresh store.
func open(t *testing.T, master *seal.Master) Target {
	t.Helper()
	session, opening := openStore(t, master).Session()
	return Target{session, opening}
}

func openStore(t *testing.T, master *seal.Master) *store.Store {
	t.Helper()
	var d sqlite.Driver
	text := fmt.Sprintf(`{"file": %q}`, filepath.Join(t.TempDir(), "store.db"))
	settings, err := conformance.Settings(t, d.Describe().Options, text)
	if err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), store.Options{Name: "s", Driver: d, Settings: settings, Host: new(conformance.Host), Master: master})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return s
}

func key() *seal.Master { return &seal.Master{Key: []byte("key"), Cipher: seal.AES} }

// The logs of the original.
var (
	whole     = storage.LogID{1}
	holes     = storage.LogID{2}
	emptied   = storage.LogID{3}
	shortened = storage.LogID{4}
	fresh     = storage.LogID{5}
)

// original is a store that has everything that is a little special.
func original(t *testing.T) Target {
	t.Helper()
	to := open(t, nil)
	l := newLoader(to.Store, to.Opening)
	write := func(ops ...storage.Op) {
		t.Helper()
		if err := l.write(ops...); err != nil {
			t.Fatal(err)
		}
	}
	for id, label := range map[storage.LogID]string{whole: "whole", holes: "holes", emptied: "emptied", shortened: "", fresh: "fresh"} {
		write(storage.Op{Kind: storage.Create, Log: id, Label: label})
	}
	for _, id := range []storage.LogID{whole, holes, emptied, shortened} {
		write(storage.Op{Kind: storage.Append, Log: id, Records: records(1, 300)})
	}
	write(storage.Op{Kind: storage.Append, Log: holes, Records: records(1<<40, 2)})
	write(storage.Op{Kind: storage.Remove, Log: holes, Ranges: []storage.Range{{First: 1, Last: 4}, {First: 50, Last: 60}}})
	write(storage.Op{Kind: storage.TruncateBefore, Log: emptied, Seq: 500})
	write(storage.Op{Kind: storage.Remove, Log: shortened, Ranges: []storage.Range{{First: 290, Last: 300}}})
	for i := range 40 {
		d := storage.Document{Key: fmt.Appendf(nil, "key %d", i), Value: bytes.Repeat([]byte{byte(i)}, i), Revision: uint64(i + 1)}
		write(storage.Op{Kind: storage.Put, Document: d})
	}
	if err := l.flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return to
}

func records(first uint64, n int) []storage.Record {
	all := make([]storage.Record, n)
	for i := range all {
		seq := first + uint64(i)
		all[i] = storage.Record{Seq: seq, Time: int64(seq) - 7, Subject: fmt.Appendf(nil, "a.%d", i), Payload: bytes.Repeat([]byte("p"), i)}
		if i%3 == 0 {
			all[i].Header = []byte("NATS/1.0\r\n\r\n")
		}
	}
	return all
}

// same fails unless two stores say the same.
func same(t *testing.T, got, want storage.Reader, labels bool) {
	t.Helper()
	if g, w := said(t, got, labels), said(t, want, labels); g != w {
		t.Errorf("the copy says\n%sand the original\n%s", g, w)
	}
}

// said is all that a store says.
func said(t *testing.T, s storage.Reader, labels bool) string {
	t.Helper()
	var text bytes.Buffer
	err := storage.EachLog(t.Context(), s, func(l *storage.LogInfo) error {
		if !labels {
			l.Label = ""
		}
		digest, err := LogDigest(t.Context(), s, l.ID, 0)
		fmt.Fprintln(&text, l.ID, l.Label, l.First, l.Last, l.Count, digest)
		return err
	})
	if err == nil {
		err = storage.EachDocument(t.Context(), s, func(d *storage.Document) error {
			fmt.Fprintf(&text, "%s %d %x\n", d.Key, d.Revision, d.Value)
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestMigrate(t *testing.T) {
	from := original(t)
	for name, to := range map[string]Target{"plain": open(t, nil), "sealed": open(t, key())} {
		t.Run(name, func(t *testing.T) {
			var last Progress
			report, err := Migrate(t.Context(), from.Store, to, nil, func(p Progress) { last = p })
			if err != nil {
				t.Fatal(err)
			}
			same(t, to.Store, from.Store, name == "plain")
			if len(report.Logs) != 5 || report.Documents != 40 || last.Records != last.Of || last.Of != report.Records {
				t.Errorf("report %+v, progress %+v", report, last)
			}
		})
	}
}

// A migration that was cut off goes on where it was, and what is not a beginning of the
// original is copied anew.
func TestMigrateAgain(t *testing.T) {
	from, to := original(t), open(t, nil)
	ctx, cut := context.WithCancel(t.Context())
	_, err := Migrate(ctx, from.Store, to, nil, func(p Progress) {
		if p.Records > 300 {
			cut()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("cut off: %v", err)
	}
	resume := func() Target { return Target{to.Store, reopened(t, to)} }
	if _, err := Migrate(t.Context(), from.Store, resume(), nil, nil); err != nil {
		t.Fatal(err)
	}
	same(t, to.Store, from.Store, true)
	l := newLoader(to.Store, resume().Opening)
	if err := l.write(storage.Op{Kind: storage.Remove, Log: whole, Ranges: []storage.Range{{First: 7, Last: 7}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := Migrate(t.Context(), from.Store, resume(), nil, nil); err != nil {
		t.Fatal(err)
	}
	same(t, to.Store, from.Store, true)
}

// An older copy is replaced, a newer one never.
func TestMigrateOntoACopy(t *testing.T) {
	from, to := original(t), open(t, nil)
	used := func(id storage.LogID) bool { return id == whole || id == emptied }
	migrate := func() error {
		t.Helper()
		_, err := Migrate(t.Context(), from.Store, Target{to.Store, reopened(t, to)}, used, nil)
		return err
	}
	change := func(s Target, op storage.Op) {
		t.Helper()
		if err := (Target{s.Store, reopened(t, s)}).Write(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	document := func(revision uint64) storage.Op {
		return storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("key 3"), Revision: revision}}
	}
	for range 2 {
		if err := migrate(); err != nil {
			t.Fatal(err)
		}
	}
	change(from, storage.Op{Kind: storage.Append, Log: whole, Records: records(301, 3)})
	change(to, storage.Op{Kind: storage.Append, Log: holes, Records: records(1<<41, 3)})
	change(from, document(9))
	if err := migrate(); err != nil {
		t.Fatal(err)
	}
	same(t, to.Store, from.Store, true)
	change(to, document(10))
	if err := migrate(); !errors.Is(err, ErrExists) {
		t.Errorf("onto a newer document: %v", err)
	}
	change(to, storage.Op{Kind: storage.Append, Log: whole, Records: records(304, 3)})
	before := said(t, to.Store, true)
	if err := migrate(); !errors.Is(err, ErrExists) || said(t, to.Store, true) != before {
		t.Errorf("onto a log that is used and goes further: %v", err)
	}
}

func TestBackup(t *testing.T) {
	from, to := original(t), open(t, key())
	var file bytes.Buffer
	written, err := Backup(t.Context(), from.Store, nil, &file, nil)
	if err != nil {
		t.Fatal(err)
	}
	read, err := Restore(t.Context(), bytes.NewReader(file.Bytes()), to, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	same(t, to.Store, from.Store, false)
	if fmt.Sprint(written) != fmt.Sprint(read) {
		t.Errorf("written %+v\nread %+v", written, read)
	}
	if _, err := Restore(t.Context(), bytes.NewReader(file.Bytes()), to, false, nil); !errors.Is(err, ErrExists) {
		t.Errorf("restored again: %v", err)
	}
	if _, err := Restore(t.Context(), bytes.NewReader(file.Bytes()), Target{to.Store, reopened(t, to)}, true, nil); err != nil {
		t.Errorf("restored in place of what was there: %v", err)
	}
	same(t, to.Store, from.Store, false)
}

// Of a backup that is not what was written nothing is restored.
func TestDamagedBackup(t *testing.T) {
	from, to := original(t), open(t, nil)
	var file bytes.Buffer
	one := func(l *storage.LogInfo) bool { return l.ID == emptied || l.ID == fresh }
	l := newLoader(from.Store, reopened(t, from))
	if err := l.write(storage.Op{Kind: storage.Append, Log: fresh, Records: records(1, 9)}); err != nil {
		t.Fatal(err)
	}
	if _, err := Backup(t.Context(), from.Store, one, &file, nil); err != nil {
		t.Fatal(err)
	}
	whole := file.Bytes()
	try := func(damaged []byte, what string, at int) {
		t.Helper()
		if _, err := Restore(t.Context(), bytes.NewReader(damaged), to, false, nil); !errors.Is(err, ErrDamagedBackup) {
			t.Errorf("%s at byte %d: %v", what, at, err)
		}
	}
	try(append(bytes.Clone(whole), 0), "longer", len(whole))
	unreadable := iotest.ErrReader(os.ErrPermission)
	for i := range whole {
		if _, err := Inspect(io.MultiReader(bytes.NewReader(whole[:i]), unreadable), nil); !errors.Is(err, os.ErrPermission) || errors.Is(err, ErrDamagedBackup) {
			t.Errorf("not readable from byte %d on: %v", i, err)
		}
		try(whole[:i], "cut", i)
		flipped := bytes.Clone(whole)
		flipped[i] ^= 0x10
		try(flipped, "changed", i)
	}
	if text := said(t, to.Store, true); text != "" {
		t.Errorf("restored %s", text)
	}
}

func reopened(t *testing.T, to Target) storage.Opening {
	t.Helper()
	opening, err := to.Store.Reopen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return opening
}

func FuzzInspect(f *testing.F) {
	var w bytes.Buffer
	w.WriteString(magic)
	out := chunkWriter{to: &w}
	out.content = append(out.content, make([]byte, 16)...)
	out.bytes(nil)
	out.number(1)
	out.number(0)
	if err := out.flush(beginLog); err != nil {
		f.Fatal(err)
	}
	f.Add(w.Bytes())
	f.Fuzz(func(t *testing.T, text []byte) {
		if report, err := Inspect(bytes.NewReader(text), nil); err == nil && len(report.Logs) > len(text) {
			t.Errorf("%d logs in %d bytes", len(report.Logs), len(text))
		}
	})
}
