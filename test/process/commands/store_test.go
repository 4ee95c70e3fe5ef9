//go:build integration

package commands

import (
	"bytes"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "modernc.org/sqlite" // the database that tests look into

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// storehouse is a directory with a configuration that has stores of several kinds.
type storehouse struct{ dir string }

const storehouseConfig = `store_dir: state
storage {
  default: main
  main: { driver: file, dir: main }
  archive: { driver: sqlite, file: archive.db }
  vault: { driver: file, dir: vault, seal { key: "hidden-word" } }
  safe: { driver: sqlite, file: safe.db, seal { key: "hidden-word", cipher: aes } }
}
`

func newStorehouse(t *testing.T) storehouse {
	t.Helper()
	h := storehouse{t.TempDir()}
	h.write(t, "server.conf", storehouseConfig)
	h.write(t, "orders.jsonl", orderLines)
	return h
}

func (h storehouse) path(name string) string { return filepath.Join(h.dir, name) }

func (h storehouse) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(h.path(name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// store runs a command about stores.
func (h storehouse) store(t *testing.T, name string, args ...string) result {
	t.Helper()
	r := command{args: append([]string{"store", name, "-c", "server.conf"}, args...), dir: h.dir}.run(t)
	if strings.Contains(r.stdout+r.stderr, "hidden-word") {
		t.Errorf("store %s %q shows a secret:\n%s%s", name, args, r.stdout, r.stderr)
	}
	return r
}

// createStores lets a server create the empty stores.
func (h storehouse) createStores(t *testing.T) {
	t.Helper()
	server.Start(t, server.Options{Dir: h.dir, Config: storehouseConfig}).Stop()
}

// entries are the names in the directory.
func (h storehouse) entries(t *testing.T) string {
	t.Helper()
	all, err := os.ReadDir(h.dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, entry := range all {
		names = append(names, entry.Name())
	}
	return strings.Join(names, " ")
}

const (
	ordersID = "0f000000000000000000000000000000"
	// orderLines are a log with a hole, a removed end, a header and bytes that are no text.
	orderLines = `{"log":"` + ordersID + `","label":"ORDERS","first":2,"last":9}` + " \n" +
		`{"seq":2,"time":"2026-01-02T03:04:05.000000006Z","subject":"orders.new",` +
		`"payload":"Zmlyc3QgcGF5bG9hZA=="}` + " \n" +
		`{"seq":3,"time":"2026-01-02T03:04:06Z","subject":"orders.paid","header":"TkFUUy8xLjANClg6IDENCg0K",` +
		`"payload":"c2Vjb25kIHBheWxvYWQ="}` + " \n" +
		`{"seq":7,"time":"2026-01-02T03:04:07Z","subject":{"base64":"/2E="},"payload":"/v8="}` + "\n"
)

var sha = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

// digest is the one digest that a run printed.
func (r result) digest(t *testing.T) string {
	t.Helper()
	all := sha.FindAllString(r.stdout, -1)
	if len(all) != 1 {
		t.Fatalf("%d digests in\n%s", len(all), r.stdout)
	}
	return all[0]
}

// What goes in comes out again, by each way there is, on each driver, sealed and not.
func TestStoreCommands(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for _, store := range []string{"main", "archive", "vault", "safe"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			h := newStorehouse(t)
			in := func(name string, args ...string) result {
				t.Helper()
				return h.store(t, name, append(args, "--store", store)...)
			}
			sealed := store == "vault" || store == "safe"
			lines, log := orderLines, "ORDERS"
			if sealed {
				lines, log = strings.Replace(lines, `"label":"ORDERS",`, "", 1), ordersID
			}
			digest := in("import", "--from", "orders.jsonl").expect(t, succeeds, "imported 1 log, 3 records", ordersID).digest(t)
			in("import", "--from", "orders.jsonl").expect(t, fails, "orders.jsonl", "it already exists")
			in("inspect").expect(t, succeeds, "survives: power", fmt.Sprintf("sealed: %v", sealed), ordersID)
			in("verify").expect(t, succeeds, "1 log, 3 records", "0 damaged, 0 cut off")
			in("repair", "--yes").expect(t, succeeds, "0 damaged, 0 cut off")
			if got := in("backup", "--out", "a.backup").expect(t, succeeds, "backed up 1 log, 3 records").digest(t); got != digest {
				t.Errorf("backed up %s of %s", got, digest)
			}
			in("restore", "--from", "a.backup").expect(t, fails, "it already exists: use --replace")
			if got := in("restore", "--from", "a.backup", "--replace").expect(t, succeeds, "restored 1 log, 3 records").digest(t); got != digest {
				t.Errorf("restored %s of %s", got, digest)
			}
			if got := in("export", "--log", log).expect(t, succeeds).stdout; got != lines {
				t.Errorf("exported\n%s", got)
			}
			in("export", "--log", ordersID, "--out", "again.jsonl").expect(t, succeeds)
			if got, err := os.ReadFile(h.path("again.jsonl")); err != nil || string(got) != lines {
				t.Errorf("exported %s, %v", got, err)
			}
			if sealed {
				in("export", "--log", "ORDERS").expect(t, fails, "logs in a sealed store have only ids")
			}
			in("export", "--log", "OTHERS").expect(t, fails, `there is no log "OTHERS"`)
		})
	}
}

// inspected is what inspect says as JSON.
func (h storehouse) inspected(t *testing.T, args ...string) map[string]map[string]any {
	t.Helper()
	r := h.store(t, "inspect", append(args, "--json")...)
	var all []map[string]any
	if err := json.Unmarshal([]byte(r.stdout), &all); err != nil {
		t.Fatalf("%v in\n%s%s", err, r.stdout, r.stderr)
	}
	stores := make(map[string]map[string]any)
	for _, s := range all {
		stores[s["name"].(string)] = s
	}
	return stores
}

func TestStoreInspect(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.store(t, "import", "--from", "orders.jsonl").expect(t, succeeds)
	h.store(t, "import", "--from", "orders.jsonl", "--store", "memory").expect(t, fails, `store "memory" is volatile`)
	text := h.store(t, "inspect").expect(t, succeeds, "store main (file), serves default, streaming, replicated", "store memory (memory), serves memory")
	if row := regexp.MustCompile(ordersID + ` +2 +9 +3 .* ORDERS`); !row.MatchString(text.stdout) {
		t.Errorf("no row of the log in\n%s", text.stdout)
	}
	stores := h.inspected(t)
	main := stores["main"]
	if len(stores) != 5 || main["driver"] != "file" || main["survives"] != "power" || main["sealed"] != false || stores["vault"]["sealed"] != true {
		t.Errorf("inspected %v", stores)
	}
	log := main["logs"].([]any)[0].(map[string]any)
	if log["id"] != ordersID || log["label"] != "ORDERS" || log["first"] != 2.0 || log["last"] != 9.0 || log["count"] != 3.0 {
		t.Errorf("inspected %v", log)
	}

	// A store that was taken out of the configuration, and one that cannot be opened.
	h.write(t, "server.conf", "store_dir: state\nstorage { default: new, new { driver: sqlite, file: new.db }\n broken { driver: sqlite, file: gone/x.db } }\n")
	h.store(t, "inspect").expect(t, fails, "store main\n  offline: it is not configured\n  logs in it: 1", "server.conf:3:", `store "broken"`, "cannot be opened: broken")
	stores = h.inspected(t)
	if stores["main"]["logs_there"] != 1.0 || !strings.Contains(stores["broken"]["offline"].(string), "gone") {
		t.Errorf("inspected %v", stores)
	}
	h.store(t, "inspect", "--store", "new").expect(t, succeeds)
}

// A migration ends with the same digest on both sides, whichever drivers they have; back again, too.
func TestStoreMigrate(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	digest := h.store(t, "import", "--from", "orders.jsonl").expect(t, succeeds).digest(t)
	at := "main"
	for _, next := range []string{"archive", "vault", "safe", "main", "safe", "archive", "main", "vault", "main"} {
		got := h.store(t, "migrate", "--from", at, "--to", next).expect(t, succeeds, "copied 1 log, 3 records").digest(t)
		if got != digest {
			t.Errorf("from %s to %s: %s became %s", at, next, digest, got)
		}
		at = next
	}
	h.store(t, "verify", "--store", "safe").expect(t, succeeds, "3 records")

	// What is used in the target is never given up for an older copy.
	h.store(t, "migrate", "--from", "main", "--to", "archive").expect(t, succeeds)
	h.write(t, "more.jsonl", strings.ReplaceAll(orderLines, `:9}`, `:10}`)+`{"seq":10,"time":"2026-01-02T03:04:07Z","subject":"new","payload":null}`+"\n")
	h.store(t, "import", "--from", "more.jsonl", "--store", "archive").expect(t, fails)
	statement(t, h.path("archive.db"), "UPDATE logs SET last = 12")
	h.store(t, "migrate", "--from", "main", "--to", "archive").expect(t, fails, "log ORDERS: it already exists")
	h.store(t, "migrate", "--from", "archive", "--to", "main").expect(t, succeeds)

	h.store(t, "migrate", "--from", "main", "--to", "main").expect(t, misused, "cannot be copied to itself")
	h.store(t, "migrate", "--from", "main", "--to", "memory").expect(t, fails, `store "memory" is volatile`)
	h.store(t, "migrate", "--from", "main", "--to", "nowhere").expect(t, fails, `there is no store "nowhere"`)
}

// statement changes a database.
func statement(t *testing.T, file, text string) {
	t.Helper()
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	changed, err := db.Exec(text)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := changed.RowsAffected(); n != 1 || err != nil {
		t.Fatalf("%s: %d rows, %v", text, n, err)
	}
}

// damage changes the payload of the record 3 where it is stored.
func (h storehouse) damage(t *testing.T, store string) {
	t.Helper()
	if store == "archive" {
		statement(t, h.path("archive.db"), "UPDATE records SET payload = 'sec0nd payload' WHERE seq = 3")
		return
	}
	segments, err := filepath.Glob(h.path(store + "/segments/*.segment"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range segments {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if changed := bytes.Replace(text, []byte("second payload"), []byte("sec0nd payload"), 1); !bytes.Equal(changed, text) {
			if err := os.WriteFile(name, changed, 0o600); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatal("no segment has the payload")
}

// What is damaged is found, kept out of copies, put back from a backup, or given up; each only when it is meant.
func TestStoreRepair(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for _, store := range []string{"main", "archive"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			h := newStorehouse(t)
			in := func(name string, args ...string) result {
				t.Helper()
				return h.store(t, name, append(args, "--store", store)...)
			}
			in("import", "--from", "orders.jsonl").expect(t, succeeds)
			in("backup", "--out", "good.backup").expect(t, succeeds)
			h.damage(t, store)
			const found = "log " + ordersID + " is damaged from 3 to 3"
			in("verify").expect(t, fails, found, "1 log, 2 records", "1 damaged, 0 cut off", "the store is damaged")
			in("export", "--log", "ORDERS", "--out", "x.jsonl").expect(t, fails, found)
			in("backup", "--out", "x.backup").expect(t, fails, "log ORDERS: "+found)
			h.store(t, "migrate", "--from", store, "--to", "vault").expect(t, fails, found)
			if names := h.entries(t); strings.Contains(names, "x.") {
				t.Errorf("half of something is there: %s", names)
			}

			in("repair").expect(t, fails, found, "log "+ordersID+" loses the damaged records from 3 to 3", "nothing was changed: use --yes")
			in("repair", "--from", "good.backup").expect(t, fails, "log "+ordersID+" gets 1 record from 3 to 3 out of the backup", "use --yes")
			in("verify").expect(t, fails, found)
			in("repair", "--from", "good.backup", "--yes").expect(t, succeeds, "gets 1 record")
			in("verify").expect(t, succeeds, "3 records", "0 damaged")
			if got := in("export", "--log", "ORDERS").stdout; got != orderLines {
				t.Errorf("repaired to\n%s", got)
			}

			h = newStorehouse(t)
			in("import", "--from", "orders.jsonl").expect(t, succeeds)
			h.damage(t, store)
			in("repair", "--yes").expect(t, succeeds, "loses the damaged records from 3 to 3")
			in("verify").expect(t, succeeds, "2 records", "0 damaged")
		})
	}
}

// The same for a document between two others, also where it is known only by the hash of its key.
func TestStoreRepairOfDocuments(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	h := newStorehouse(t)
	h.createStores(t)
	for i, key := range []string{"a", "b", "c"} {
		d := storage.Document{Key: []byte(key), Value: []byte("value"), Revision: uint64(10 + i)}
		statement(t, h.path("archive.db"), fmt.Sprintf("INSERT INTO documents (name, revision, value, sum) VALUES (x'%x', %d, x'%x', %d)",
			d.Key, d.Revision, d.Value, storage.DocumentSum(&d)))
	}
	h.store(t, "migrate", "--from", "archive", "--to", "safe").expect(t, succeeds, "3 documents")
	h.store(t, "backup", "--store", "archive", "--out", "good.backup").expect(t, succeeds)
	for _, store := range []string{"archive", "safe"} {
		const damage = "UPDATE documents SET value = x'00' WHERE revision = 11"
		statement(t, h.path(store+".db"), damage)
		h.store(t, "backup", "--store", store, "--out", "x.backup").expect(t, fails, "is damaged")
		h.store(t, "verify", "--store", store).expect(t, fails, "2 documents: 1 damaged")
		h.store(t, "repair", "--store", store, "--from", "good.backup", "--yes").expect(t, succeeds, `document "b" is restored from the backup`)
		h.store(t, "verify", "--store", store).expect(t, succeeds, "3 documents: 0 damaged")

		statement(t, h.path(store+".db"), damage)
		h.store(t, "repair", "--store", store, "--yes").expect(t, succeeds, "is removed")
		h.store(t, "verify", "--store", store).expect(t, succeeds, "2 documents: 0 damaged")
	}
}

// What is lost together is told together: a stream that starts goes around each damage, with a line in the log.
func TestStoreLostSegment(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.store(t, "import", "--from", "orders.jsonl").expect(t, succeeds)
	if err := os.Remove(h.path("main/segments/0000000000000001.segment")); err != nil {
		t.Fatal(err)
	}
	h.store(t, "export", "--log", "ORDERS").expect(t, fails, "cannot be read from 2 to 3: the file is gone")
}

func TestStoreRepairFailsIfDamageStays(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.store(t, "import", "--store", "archive", "--from", "orders.jsonl").expect(t, succeeds)
	statement(t, h.path("archive.db"), "DELETE FROM records WHERE seq = 3")
	h.store(t, "repair", "--store", "archive", "--yes").expect(t, fails, "cannot repair ", "the store is damaged")
}

// What cannot be done is refused with the reason, and nothing half done is left.
func TestStoreRefusals(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.store(t, "import", "--from", "orders.jsonl").expect(t, succeeds)
	h.store(t, "backup", "--store", "main", "--out", "good.backup").expect(t, succeeds)
	good, err := os.ReadFile(h.path("good.backup"))
	if err != nil {
		t.Fatal(err)
	}
	changed := bytes.Clone(good)
	changed[len(changed)/2] ^= 1
	h.write(t, "changed.backup", string(changed))
	h.write(t, "short.backup", string(good[:len(good)-1]))
	h.write(t, "lines.jsonl", strings.Replace(orderLines, `"seq":3`, `"seq":1`, 1))
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"restore", "--from", "changed.backup", "--store", "archive"}, fails, "changed.backup: the backup is damaged: wrong checksum"},
		{[]string{"restore", "--from", "short.backup", "--store", "archive"}, fails, "short.backup: the backup is damaged: it is cut short"},
		{[]string{"restore", "--from", "orders.jsonl", "--store", "archive"}, fails, "the backup is damaged: it has no backup header"},
		{[]string{"restore", "--from", "gone.backup"}, fails, "gone.backup"},
		{[]string{"repair", "--from", "gone.backup", "--store", "nowhere"}, fails, `there is no store "nowhere"`},
		{[]string{"import", "--from", "lines.jsonl", "--store", "archive"}, fails, "lines.jsonl: not a JSON lines export: line 3: sequence 1 must be above 2 and at most 9"},
		{[]string{"import", "--from", "good.backup", "--store", "archive"}, fails, "good.backup: not a JSON lines export: line 1"},
		{[]string{"import", "--from", "gone.jsonl"}, fails, "gone.jsonl"},
		{[]string{"backup", "--out", "good.backup"}, misused, "good.backup exists already"},
		{[]string{"backup", "--out", "gone/x.backup"}, fails, "gone"},
		{[]string{"backup"}, misused, "out"},
		{[]string{"verify", "--store", "nowhere"}, fails, `there is no store "nowhere" in the configuration`},
		{[]string{"verify", "main"}, misused, `unexpected argument "main"`},
		{[]string{"export"}, misused, "log"},
	} {
		h.store(t, test.args[0], test.args[1:]...).expect(t, test.code, test.want)
	}
	h.store(t, "verify", "--store", "archive").expect(t, succeeds, "0 logs, 0 records")
	if names := h.entries(t); strings.Contains(names, "part") || strings.Contains(names, "gone") {
		t.Errorf("half of something is there: %s", names)
	}
	command{args: []string{"store", "inspect", "-c", "gone.conf"}, dir: h.dir}.run(t).expect(t, fails, "gone.conf")
	command{args: []string{"store", "inspect"}, dir: h.dir}.run(t).expect(t, misused, `Required flag "c" not set`)
	h.write(t, "none.conf", "port: 4222\n")
	command{args: []string{"store", "inspect", "-c", "none.conf"}, dir: h.dir}.run(t).expect(t, fails, "none.conf configures no storage")
	h.write(t, "bad.conf", "storage { a { driver: nope }\n b { driver: file } }\n")
	command{args: []string{"store", "inspect", "-c", "bad.conf"}, dir: h.dir}.run(t).expect(t, fails, `bad.conf:1:14: store "a": unknown storage driver "nope"`, `bad.conf:2:2: missing option "dir"`)
}

// What a running server has open is not touched.
func TestStoreInUse(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	s := server.Start(t, server.Options{Dir: h.dir, Config: storehouseConfig + "admin_socket: false\n"})
	for _, args := range [][]string{{"inspect"}, {"verify"}, {"backup", "--out", "x"}, {"import", "--from", "orders.jsonl"}} {
		h.store(t, args[0], args[1:]...).expect(t, fails, "the state directory state is in use by another process, perhaps a running server")
	}
	// Without a common state directory the stores themselves are locked.
	h.write(t, "server.conf", strings.Replace(storehouseConfig, "store_dir: state\n", "", 1))
	h.store(t, "verify").expect(t, fails, `server.conf:3:`, `store "main": store is open elsewhere`)
	h.store(t, "verify", "--store", "archive").expect(t, fails, `store "archive"`, "store is open elsewhere")
	if code := s.Stop(); code != succeeds {
		t.Errorf("the server ended with %d", code)
	}
	h.store(t, "verify").expect(t, succeeds)
}

// manyLines are a log that takes a while to copy.
func manyLines(records int) string {
	var lines strings.Builder
	fmt.Fprintf(&lines, `{"log":"%s","label":"MANY","first":1,"last":%d}`+"\n", ordersID, records)
	payload := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("p"), 600))
	for seq := 1; seq <= records; seq++ {
		fmt.Fprintf(&lines, `{"seq":%d,"time":"2026-01-02T03:04:05Z","subject":"many.%d","payload":"%s"}`+"\n", seq, seq, payload)
	}
	return lines.String()
}

// Nothing is served or copied of a store that an import has left half written, and could not undo.
func TestStoreUnfinished(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.createStores(t)
	db, err := sql.Open("sqlite", h.path("archive.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxIdleConns(0)
	importAfter := func(statement string) result {
		t.Helper()
		if _, err := db.Exec(statement); err != nil {
			t.Fatal(err)
		}
		return h.store(t, "import", "--store", "archive", "--from", "orders.jsonl")
	}
	const abort = "BEGIN SELECT RAISE(ABORT, 'cut'); END"
	importAfter("CREATE TRIGGER cut BEFORE INSERT ON records "+abort).expect(t, fails, "is as it was before")
	h.store(t, "verify", "--store", "archive").expect(t, succeeds, "0 logs", "0 documents")
	importAfter("CREATE TRIGGER keep BEFORE DELETE ON documents "+abort).expect(t, fails, "cannot be undone")
	const why = "was interrupted: run it again"
	command{args: []string{"-c", "server.conf", "-p", "-1"}, dir: h.dir}.run(t).expect(t, fails, why)
	h.store(t, "verify", "--store", "archive").expect(t, fails, why)
	h.store(t, "backup", "--store", "archive", "--out", "x").expect(t, fails, why)
	h.store(t, "export", "--store", "archive", "--log", "ORDERS").expect(t, fails, why)
	h.store(t, "export", "--stream", "S", "--out", "x").expect(t, fails, why)
	h.store(t, "migrate", "--from", "archive", "--to", "main").expect(t, fails, why)
	importAfter("DROP TRIGGER cut; DROP TRIGGER keep").expect(t, succeeds)
	h.store(t, "verify", "--store", "archive").expect(t, succeeds, "3 records", "0 documents")
}
