//go:build integration && unix

package commands

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// A migration that is killed goes on when it is run again, and a bar shows how far it is.
func TestStoreMigrateKilled(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const records = 40000
	for _, way := range [][2]string{{"main", "archive"}, {"archive", "vault"}} {
		t.Run(way[0]+" to "+way[1], func(t *testing.T) {
			h := newStorehouse(t)
			h.write(t, "many.jsonl", manyLines(records))
			in := h.store(t, "import", "--from", "many.jsonl", "--store", way[0]).expect(t, succeeds)
			if strings.Contains(in.stderr, "%") {
				t.Errorf("a bar although nobody looks: %q", in.stderr)
			}
			migrate := command{args: []string{"store", "migrate", "-c", h.path("server.conf"), "--from", way[0], "--to", way[1]}, dir: h.dir}
			term := migrate.openWith(t, withStdoutFull) // it reports the copy before it completes it
			term.waitFor(0, `\[=* *\] +\d+%  [1-9]\d* of 40000 records  MANY`)
			term.kill()
			h.store(t, "verify", "--store", way[1]).expect(t, succeeds, "0 damaged, 0 cut off")
			out := migrate.run(t).expect(t, succeeds, "copied 1 log, 40000 records")
			if got, want := out.digest(t), in.digest(t); got != want {
				t.Errorf("copied %s of %s", got, want)
			}
		})
	}
}

// A backup for which there is no room is told, and not left.
func TestStoreNoRoom(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	h.write(t, "many.jsonl", manyLines(5000))
	h.store(t, "import", "--from", "many.jsonl").expect(t, succeeds)
	shell, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("NOT TESTED: a limit on files, without bash")
	}
	limited := func(args string) result {
		t.Helper()
		cmd := exec.Command(shell, "-c", `trap "" XFSZ; ulimit -f 100; exec "$0" store `+args, command{}.path(t))
		cmd.Dir = h.dir
		var r result
		out, _ := cmd.CombinedOutput() // the code is read below
		r.stderr, r.code = string(out), cmd.ProcessState.ExitCode()
		return r
	}
	limited("export -c server.conf --log MANY --out x.jsonl").expect(t, fails, "x.jsonl", syscall.EFBIG.Error())
	limited("backup -c server.conf --out x.backup").expect(t, fails, "x.backup", syscall.EFBIG.Error())
	if names := h.entries(t); strings.Contains(names, "x.") {
		t.Errorf("half of it is there: %s", names)
	}
	if os.Getuid() == 0 {
		return // who may write everywhere
	}
	if err := os.Mkdir(h.path("closed"), 0o500); err != nil {
		t.Fatal(err)
	}
	h.store(t, "backup", "--out", "closed/x").expect(t, fails, "permission denied")
}

// The backup of a running server and the archives of streams have a bar, too.
func TestStoreBars(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	shows := func(in storehouse, bar string, args ...string) {
		t.Helper()
		term := command{args: append(args, "-c", "server.conf"), dir: in.dir}.open(t)
		term.waitFor(0, `\[=+ *\] +\d+%  `+bar)
		if code := term.code(); code != 0 {
			t.Fatalf("%q ends with %d", args, code)
		}
	}
	const config = storehouseConfig + "jetstream: enabled, admin_socket: admin\n"
	s := server.Start(t, server.Options{Dir: h.dir, File: "server.conf", Config: config})
	for _, subject := range []string{"$JS.API.STREAM.CREATE.S", "S"} {
		command{args: []string{"request", "-s", s.URL(""), subject, `{"name": "S"}`}}.run(t).expect(t, succeeds)
	}
	shows(h, `1 of [1-9] records  js \$G/S messages`, "store", "backup", "--store", "main", "--out", "backup")
	s.Stop()
	shows(h, "1 of 1 records  S", "store", "export", "--stream", "S", "--out", "folder")
	other := newStorehouse(t)
	other.write(t, "server.conf", config)
	shows(other, "1 of 1 records  S", "store", "import", "--from", h.path("folder"))
}
