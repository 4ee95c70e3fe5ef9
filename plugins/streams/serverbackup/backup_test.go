package serverbackup

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

var account = strings.Repeat("A", 56) + ".jwt"

func token(issued int) string {
	return "h." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"iat":%d}`, issued)) + ".s"
}

func folderWith(tb testing.TB, files map[string]string) string {
	dir := tb.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

// documents is a store without logs.
type documents struct {
	storage.Reader
	value func() []byte
}

func (documents) Logs(context.Context, storage.LogID, int) ([]storage.LogInfo, error) {
	return nil, nil
}

func (d documents) Documents(context.Context, []byte, []byte, int) ([]storage.Document, error) {
	return []storage.Document{{Key: []byte("key"), Value: d.value(), Revision: 1}}, nil
}

func backupOf(tb testing.TB, value func() []byte) []byte {
	return backupWith(tb, value, map[string]string{
		account: token(5), "3-ab.deletion": token(3), "operator.nk": "a secret",
	})
}

func backupWith(tb testing.TB, value func() []byte, resolver map[string]string) []byte {
	o := config.Default()
	o.Operator.TrustedKeys = []string{"operator"}
	o.Operator.Resolver = &config.Resolver{Dir: folderWith(tb, resolver)}
	catalogue, _ := store.OpenCatalogue("")
	source := Source{Reader: documents{value: value}, Store: "a/b", Unguarded: true}
	contents := Contents{Options: o, Catalogue: catalogue, Sources: []Source{source}}
	var file bytes.Buffer
	if err := contents.Write(tb.Context(), &file, nil); err != nil {
		tb.Fatal(err)
	}
	return file.Bytes()
}

func constant() []byte { return []byte("value") }

// scanned is a verified backup with its file.
type scanned struct {
	*Archive
	file *bytes.Reader
}

func (s scanned) RestoreAccounts(dir string) (int, error) {
	return s.Archive.RestoreAccounts(s.file, dir)
}

func verified(file []byte) (scanned, string, error) {
	a, err := Scan(context.Background(), iotest.HalfReader(bytes.NewReader(file)), nil, nil)
	if err != nil {
		return scanned{}, "", err
	}
	contents := []any{a}
	_ = eachAccountFile(a.accounts.in(bytes.NewReader(file)), func(f AccountFile) error {
		contents = append(contents, f)
		return nil
	})
	text, _ := json.Marshal(contents)
	return scanned{a, bytes.NewReader(file)}, string(text), err
}

func TestRestoreTakesBackNoRevocationOrDeletion(t *testing.T) {
	t.Parallel()
	a, _, err := verified(backupOf(t, constant))
	if err != nil || a.Accounts != 2 {
		t.Fatal(a, err)
	}
	for _, c := range []struct{ name, existing, want string }{
		{"other", "", token(5)},
		{account, token(4), token(5)},
		{account, "damaged", token(5)},
		{account, token(6), token(6)},
		{account + ".deleted", token(4), token(5)},
		{account + ".deleted", token(5), ""},
		{account + ".expired", token(6), ""},
	} {
		dir := folderWith(t, map[string]string{c.name: c.existing})
		_, err := a.RestoreAccounts(dir)
		got, _ := os.ReadFile(filepath.Join(dir, account))
		deletion, _ := os.ReadFile(filepath.Join(dir, "3-ab.deletion"))
		if err != nil || string(got) != c.want || string(deletion) != token(3) {
			t.Errorf("%v: %q, %q, %v", c, got, deletion, err)
		}
	}
}

func TestRestoredTombstoneLeavesOnlyANewerJWT(t *testing.T) {
	t.Parallel()
	for _, tombstone := range []string{account + ".deleted", account + ".expired"} {
		for _, c := range []struct {
			backup         map[string]string
			existing, want string
		}{
			{map[string]string{tombstone: token(5)}, token(4), ""},
			{map[string]string{tombstone: token(5)}, token(5), ""},
			{map[string]string{tombstone: token(5)}, token(6), token(6)},
			{map[string]string{tombstone: token(5), account: token(5)}, token(4), token(5)},
		} {
			a, _, err := verified(backupWith(t, constant, c.backup))
			if err != nil {
				t.Fatal(err)
			}
			dir := folderWith(t, map[string]string{account: c.existing})
			_, err = a.RestoreAccounts(dir)
			got, _ := os.ReadFile(filepath.Join(dir, account))
			restored, _ := os.ReadFile(filepath.Join(dir, tombstone))
			if err != nil || string(got) != c.want || string(restored) != token(5) {
				t.Errorf("%v: %q, %q, %v", c, got, restored, err)
			}
		}
	}
}

func TestSharedStoreThatChangesIsLeftOut(t *testing.T) {
	t.Parallel()
	a, _, err := verified(backupOf(t, func() []byte { return []byte(rand.Text()) }))
	if err != nil || len(a.Stores) != 0 || len(a.LeftOut) != 1 {
		t.Fatal(a, err)
	}
}

// failing is a store that changes, and fails after its backup has begun.
type failing struct {
	documents
	calls *int
}

func (f failing) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	*f.calls++
	if *f.calls == 2 {
		return nil, errors.New("it was taken over")
	}
	return f.documents.Documents(ctx, from, to, n)
}

func TestPartThatEndsEarlyIsPassedOverIfItIsLeftOut(t *testing.T) {
	t.Parallel()
	catalogue, _ := store.OpenCatalogue("")
	changing := failing{documents{value: func() []byte { return []byte(rand.Text()) }}, new(int)}
	contents := Contents{Options: config.Default(), Catalogue: catalogue, Sources: []Source{
		{Reader: changing, Store: "db", Unguarded: true}, {Reader: documents{value: constant}, Store: "main"},
	}}
	var file bytes.Buffer
	if err := contents.Write(t.Context(), &file, nil); err != nil {
		t.Fatal(err)
	}
	if a, _, err := verified(file.Bytes()); err != nil || len(a.Stores) != 1 || a.Stores[0].Store != "main" {
		t.Fatal(a, err)
	}
}

func TestScanFindsThePartsThatTheDirectoryLists(t *testing.T) {
	t.Parallel()
	pieces := []string{entrySignature, descriptorSignature, directorySignature, "P", "x", string(backupOf(t, constant))}
	proptest.Check(t, func(r *rapid.T) {
		value := strings.Join(rapid.SliceOf(rapid.SampledFrom(pieces)).Draw(r, "value"), "")
		file := backupOf(t, func() []byte { return []byte(value) })
		a, _, err := verified(file)
		if err != nil {
			r.Fatal(err)
		}
		listed, err := FindPart(a.file, int64(len(file)), "a/b")
		if err != nil {
			r.Fatal(err)
		}
		want, _ := io.ReadAll(listed)
		if got, _ := io.ReadAll(a.Stores[0].Reader(a.file)); !bytes.Equal(got, want) {
			r.Fatalf("%d bytes, want %d", len(got), len(want))
		}
	})
}

func TestTruncatedBackupIsRefusedEvenIfItHoldsAnother(t *testing.T) {
	t.Parallel()
	inner := backupOf(t, constant)
	outer := backupOf(t, func() []byte { return inner })
	for size := range len(outer) {
		if _, _, err := verified(outer[:size]); !errors.Is(err, transfer.ErrDamagedBackup) {
			t.Fatalf("%d of %d bytes: %v", size, len(outer), err)
		}
	}
}

func TestChangedBackupIsRefusedOrReadsTheSame(t *testing.T) {
	t.Parallel()
	file := backupOf(t, constant)
	_, want, _ := verified(file)
	proptest.Check(t, func(t *rapid.T) {
		changed := bytes.Clone(file)
		changed[rapid.IntRange(0, len(file)-1).Draw(t, "offset")] ^= rapid.ByteMin(1).Draw(t, "bits")
		if _, got, err := verified(changed); err == nil && got != want {
			t.Fatalf("read %s", got)
		}
	})
}

func FuzzArchive(f *testing.F) {
	f.Add(backupOf(f, constant))
	f.Fuzz(func(t *testing.T, file []byte) {
		if a, _, err := verified(file); err == nil && a.IsServer && len(a.Stores) != len(a.Parts) {
			t.Errorf("accepted %+v", a)
		}
	})
}

func TestOneCopyOfAMovingStreamCounts(t *testing.T) {
	t.Parallel()
	from, to, shared := &Source{Store: "from"}, &Source{Store: "to"}, &Source{Store: "db", Shared: true}
	whole := func(s *Source, last uint64) streamCopy {
		return streamCopy{source: s, last: last, complete: true, moving: true}
	}
	for name, c := range map[string]struct {
		copies       []streamCopy
		listed, want string
	}{
		"while it is copied":   {[]streamCopy{whole(from, 9), {source: to, moving: true}}, "", "from"},
		"before the switch":    {[]streamCopy{whole(from, 9), whole(to, 9)}, "from", "from"},
		"during the switch":    {[]streamCopy{whole(from, 9), whole(to, 9)}, "", "refused"},
		"after the switch":     {[]streamCopy{whole(from, 9), whole(to, 10)}, "to", "to"},
		"with an old listing":  {[]streamCopy{whole(from, 9), whole(to, 10)}, "from", "refused"},
		"from memory":          {[]streamCopy{{source: to, moving: true}}, "memory", ""},
		"into a shared store":  {[]streamCopy{whole(from, 9), whole(shared, 9)}, "from", "refused"},
		"a log without stream": {[]streamCopy{{source: from}, {source: to}}, "", "refused"},
	} {
		if home, known := new(Contents).homeOf(c.copies, c.listed); known && home != c.want || !known && c.want != "refused" {
			t.Errorf("%s: %q, %v", name, home, known)
		}
	}
}

// oneStream is a store with the message log of the stream whose ID is zero, and some of its documents.
type oneStream struct {
	storage.Reader
	kinds string // the first letters of the keys
	value []byte
}

func (oneStream) Logs(context.Context, storage.LogID, int) ([]storage.LogInfo, error) {
	return []storage.LogInfo{{ID: store.StreamID{}.MessageLog()}}, nil
}

func (s oneStream) Documents(context.Context, []byte, []byte, int) (all []storage.Document, _ error) {
	for _, kind := range s.kinds {
		all = append(all, storage.Document{Key: fmt.Appendf(nil, "%c/%030d", kind, 0), Value: s.value, Revision: 1})
	}
	return all, nil
}

func TestBackupOfOneStoreLeavesOutAStreamThatIsStillArriving(t *testing.T) {
	t.Parallel()
	for kinds, isKept := range map[string]bool{"": true, "s": true, "ms": true, "mr": true, "m": false, "cm": false} {
		content, err := (&OneStore{Source: Source{Reader: oneStream{kinds: kinds}}}).Content(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		report, err := transfer.Backup(t.Context(), content, nil, io.Discard, nil)
		if err != nil {
			t.Fatal(err)
		}
		if hasLog := len(report.Logs) > 0; hasLog != isKept || !isKept && report.Documents > 0 {
			t.Errorf("with the documents %q: %+v", kinds, report)
		}
	}
}

func TestBackupOfOneStoreLeavesOutACopyOnlyIfAnotherStoreHasItsStream(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		listed string
		other  storage.Reader
		isKept bool
	}{
		"left behind":                {"other", oneStream{kinds: "ms"}, false},
		"before the switch":          {"own", oneStream{kinds: "ms"}, true},
		"the other one is a part":    {"other", oneStream{kinds: "m"}, true},
		"the other one is not there": {"other", nil, true},
	} {
		backup := OneStore{
			Source: Source{Store: "own", Reader: oneStream{kinds: "s"}},
			Listed: Locations{store.StreamID{}.MessageLog(): c.listed},
			Other:  func(string) (storage.Reader, bool) { return c.other, c.other != nil },
		}
		content, err := backup.Content(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		report, err := transfer.Backup(t.Context(), content, nil, io.Discard, nil)
		if err != nil || (len(report.Logs) > 0) != c.isKept {
			t.Errorf("%s: %+v, %v", name, report, err)
		}
	}
}

func TestServerWithASharedStoreIsBackedUpOnceAMoveHasFinished(t *testing.T) {
	t.Parallel()
	for marker, want := range map[string]error{"": ErrMoving, "finished": nil} {
		source := Source{Store: "to", Reader: oneStream{kinds: "ms", value: []byte(marker)}}
		contents := Contents{HasShared: true, Sources: []Source{source}}
		if err := contents.ChooseCopies(t.Context(), nil); !errors.Is(err, want) {
			t.Errorf("with the marker %q: %v", marker, err)
		}
	}
}
