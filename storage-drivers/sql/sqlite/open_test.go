package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	sqlite "modernc.org/sqlite"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
)

// try opens a store.
func try(t *testing.T, settings string) (storage.Store, storage.Opening, error) {
	t.Helper()
	parsed, err := conformance.Settings(t, table, settings)
	if err != nil {
		t.Fatal(err)
	}
	return Driver{}.Open(context.Background(), parsed, new(conformance.Host))
}

func TestWhatCannotBeOpened(t *testing.T) {
	dir := t.TempDir()
	noDatabase := filepath.Join(dir, "text.db")
	if err := os.WriteFile(noDatabase, []byte(strings.Repeat("this is no database ", 100)), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ file, want string }{
		"no directory":   {filepath.Join(dir, "missing", "store.db"), "missing"},
		"a directory":    {dir, dir},
		"something else": {noDatabase, "file is not a database"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, _, err := try(t, fmt.Sprintf(`{"file": %q}`, c.file)); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("opened: %v, want something about %q", err, c.want)
			}
		})
	}
	content, err := os.ReadFile(noDatabase)
	if err != nil || !strings.HasPrefix(string(content), "this is no database") {
		t.Errorf("the file that is no database was changed: %v", err)
	}
}

// Names of files may hold what means something in a connection string.
func TestFileNames(t *testing.T) {
	for _, name := range []string{"plain.db", "with space.db", "what?mode=memory", "100%41#x&y.db", "größe.db"} {
		file := filepath.Join(t.TempDir(), name)
		store, _, err := try(t, fmt.Sprintf(`{"file": %q}`, file))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if _, err := os.Stat(file); err != nil {
			t.Errorf("the database is not where it should be: %v", err)
		}
		if _, err := store.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}
}

// A connection that does not sync every commit is refused, unless that is wanted.
func TestDurability(t *testing.T) {
	connector, err := sqlite.NewConnector(uri(filepath.Join(t.TempDir(), "store.db"), false))
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	conn, err := db.Conn(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := durability(context.Background(), conn, true); err == nil || !strings.Contains(err.Error(), "synchronous is 1") {
		t.Errorf("not durable: %v", err)
	}
	if class, err := durability(context.Background(), conn, false); err != nil || class != storage.SurvivesProcess {
		t.Errorf("not durable, and wanted so: %v %v", class, err)
	}
}

// With sync: interval the write-ahead log is copied into the database, and so synced, by itself.
func TestInterval(t *testing.T) {
	file := filepath.Join(t.TempDir(), "store.db")
	store, opening, err := try(t, fmt.Sprintf(`{"file": %q, "sync": "interval", "sync_interval": "1ms"}`, file))
	if err != nil || opening.Class != storage.SurvivesProcess {
		t.Fatalf("%v %v", opening.Class, err)
	}
	w := rowtest.NewWriter(store, opening, 0)
	w.Must(t, rowtest.Create(logs[0]), w.Append(logs[0], 100, 1000))
	for {
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > 100*1000 {
			break
		}
	}
	if err := store.Sync(context.Background()); err != nil {
		t.Error(err)
	}
	if _, err := store.Close(context.Background()); err != nil {
		t.Error(err)
	}
}

func TestNewDatabaseIsPrivate(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no modes")
	}
	file := filepath.Join(t.TempDir(), "store.db")
	store, _, err := try(t, fmt.Sprintf(`{"file": %q}`, file))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{file, file + "-wal"} {
		if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if _, err := store.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
