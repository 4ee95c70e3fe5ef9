//go:build integration

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// accountImport is a folder with a configuration, and with a copy of testdata/account-backup named backup.
type accountImport struct{ storehouse }

func newAccountImport(t *testing.T) accountImport {
	t.Helper()
	a := accountImport{storehouse{t.TempDir()}}
	a.write(t, "server.conf", "jetstream { store_dir: state }")
	if err := os.CopyFS(a.path("backup"), os.DirFS("testdata/account-backup")); err != nil {
		t.Fatal(err)
	}
	return a
}

// imports runs the command, and checks its exit code and parts of its output.
func (a accountImport) imports(t *testing.T, args string, code int, want ...string) {
	t.Helper()
	r := command{dir: a.dir, args: strings.Fields("store import -c server.conf " + args)}.run(t)
	for _, part := range want {
		if r.code != code || !strings.Contains(filepath.ToSlash(r.stdout+r.stderr), part) {
			t.Fatalf("%s: want exit code %d and %q, got %d:\n%s%s", args, code, part, r.code, r.stdout, r.stderr)
		}
	}
}

func (a accountImport) edit(t *testing.T, name string, change func(string) string) {
	t.Helper()
	a.write(t, name, change(string(succeeded(os.ReadFile(a.path(name)))(t))))
}

func succeeded[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func TestImportOfAccountBackupOfNATSServer(t *testing.T) {
	t.Parallel()
	a := newAccountImport(t)
	a.write(t, "backup/.DS_Store", "")
	a.edit(t, "backup/KV_prefs/backup.json", func(text string) string {
		text = strings.Replace(text, `"num_replicas": 1`, `"num_replicas": 3`, 1)
		return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	})
	a.imports(t, "--from backup/CACHE", fails, "can only be restored into a running server")
	a.imports(t, "--from backup/OBJ_files", succeeds, "imported stream OBJ_files: 2 messages, 0 consumers")
	a.imports(t, "--from backup", fails, `"OBJ_files" is already in use; --skip-existing`)
	a.imports(t, "--from backup --skip-existing", succeeds, "imported stream ORDERS: 3 messages, 1 consumer",
		"skipped stream OBJ_files: it exists", "nats stream restore backup/CACHE", "KV_prefs had 3 replicas")

	s := server.Start(t, server.Options{Dir: a.dir, Args: []string{"-c", "server.conf"}})
	js := succeeded(natsgo.Connect(t, s.URL("")).JetStream(nats.MaxWait(server.Patience)))(t)
	if ack := succeeded(js.Publish("orders.new", []byte("order 7")))(t); ack.Sequence != 7 {
		t.Errorf("the deleted last message does not keep its sequence: %+v", ack)
	}
	if m := succeeded(js.GetMsg("ORDERS", 2))(t); string(m.Data) != "order 2" || m.Header.Get("Tag") != "twö" {
		t.Errorf("message 2 is %+v", m)
	}
	deliveries := make(map[string]uint64)
	billing := succeeded(js.PullSubscribe("", "billing", nats.Bind("ORDERS", "billing")))(t)
	for len(deliveries) < 3 {
		m := succeeded(billing.Fetch(1))(t)[0]
		deliveries[string(m.Data)] = succeeded(m.Metadata())(t).NumDelivered
		if err := m.AckSync(); err != nil {
			t.Fatal(err)
		}
	}
	if got := fmt.Sprint(deliveries); got != "map[order 3:2 order 5:1 order 7:1]" {
		t.Errorf("deliveries: %s", got)
	}
	// The imported upstream has a new identity, yet its source must not copy the old messages again.
	copied := succeeded(js.SubscribeSync("", nats.BindStream("COPY"), nats.StartSequence(7)))(t)
	if m := succeeded(copied.NextMsg(server.Patience))(t); string(m.Data) != "order 7" {
		t.Errorf("the source continues with %q", m.Data)
	}
	prefs := succeeded(js.KeyValue("prefs"))(t)
	if keys := succeeded(prefs.Keys())(t); fmt.Sprint(keys) != "[colour]" {
		t.Errorf("keys: %v", keys)
	}
	if history := succeeded(prefs.History("colour"))(t); len(history) != 2 || string(history[1].Value()) != "blue" {
		t.Errorf("history: %v", history)
	}
	if text := succeeded(succeeded(js.ObjectStore("files"))(t).GetString("note.txt"))(t); text != "some text\n" {
		t.Errorf("object: %q", text)
	}
}

func TestImportOfDamagedAccountBackupLeavesNothing(t *testing.T) {
	t.Parallel()
	const archive, about = "backup/ORDERS/stream.arc.s2", "backup/ORDERS/backup.json" // imported last
	a := newAccountImport(t)
	for _, damage := range []struct {
		file   string
		change func(string) string
		want   string
	}{
		{archive, func(s string) string { return s[:len(s)-9] }, archive + ": unexpected end of the archive after 619"},
		{archive, func(s string) string { return s[:300] + "x" + s[301:] },
			archive + ": malformed archive: damage before"},
		{archive, func(string) string { return "" }, archive + ": unexpected end of the archive"},
		{about, func(string) string { return "" }, "the backup of this stream did not finish"},
		{about, func(s string) string { return strings.Replace(s, `"orders.`, `"$KV.prefs.`, 1) }, "overlap"},
	} {
		intact := string(succeeded(os.ReadFile(a.path(damage.file)))(t))
		a.edit(t, damage.file, damage.change)
		a.imports(t, "--from backup", fails, damage.want)
		a.write(t, damage.file, intact)
	}
	a.imports(t, "--from state", fails, "is no backup")
	if r := (command{dir: a.dir, args: strings.Fields("store inspect -c server.conf")}).run(t); r.code != succeeds ||
		strings.Contains(r.stdout, "COPY") || strings.Contains(r.stdout, "ORDERS") {
		t.Errorf("the store holds:\n%s%s", r.stdout, r.stderr)
	}
	a.imports(t, "--from backup", succeeds, "imported stream COPY: 6 messages", "imported stream ORDERS: 3 messages")
	a.write(t, "backup/ORDERS/stream.tar.s2", "")
	a.imports(t, "--from backup/ORDERS", fails, "has both stream.arc.s2 and stream.tar.s2")
}
