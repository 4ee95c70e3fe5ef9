//go:build integration

package plugins

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// children are the processes that the server has started.
func children(t *testing.T, s *server.Server) []int {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	var found []int
	for _, file := range files {
		pid, parent, state := process(file)
		if parent == s.PID() && state != "Z" {
			found = append(found, pid)
		}
	}
	return found
}

// process reads who a process is, and what it does. One that has ended is nobody.
func process(stat string) (pid, parent int, state string) {
	text, err := os.ReadFile(stat)
	if err != nil {
		return 0, 0, "Z"
	}
	pid, _ = strconv.Atoi(filepath.Base(filepath.Dir(stat)))
	_, rest, _ := strings.Cut(string(text), ") ")
	_, _ = fmt.Sscan(rest, &state, &parent)
	return pid, parent, state
}

func awaitEnd(t *testing.T, pid int) {
	t.Helper()
	for deadline := time.Now().Add(server.Patience); ; time.Sleep(10 * time.Millisecond) {
		if _, _, state := process(fmt.Sprintf("/proc/%d/stat", pid)); state == "Z" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("process %d is still there", pid)
		}
	}
}

// Clients do not notice that an authenticator was killed: who comes meanwhile waits for the next.
func TestAuthenticatorIsKilled(t *testing.T) {
	t.Parallel()
	o := badges(t)["conf"]
	o.Dir = t.TempDir()
	write(t, o.Dir, "badges.txt", "carol 1234-5678\n")
	s := server.Start(t, o)
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
	before := children(t, s)
	if err := syscall.Kill(before[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
	s.WaitFor("Plugin recovered")
	if after := children(t, s); len(after) != 1 || slices.Equal(before, after) {
		t.Errorf("the processes are %d, they were %d", after, before)
	}
}

// However the broker ends, its plugins end as well, and leave no files.
func TestPluginsEndWithTheBroker(t *testing.T) {
	for how, end := range map[string]func(*server.Server){
		"stopped": func(s *server.Server) { s.Stop() },
		"killed":  func(s *server.Server) { s.Kill() },
	} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			o := badges(t)["conf"]
			o.Dir = t.TempDir()
			write(t, o.Dir, "badges.txt", "")
			o.Env = []string{"TMPDIR=."} // short enough for sockets
			s := server.Start(t, o)
			child := children(t, s)[0]
			end(s)
			awaitEnd(t, child)
			if left, _ := filepath.Glob(filepath.Join(o.Dir, "plugin-dir*")); left != nil {
				t.Errorf("left behind: %s", left)
			}
		})
	}
}

// So does what they have started, and knows nothing of a broker.
func TestChildrenOfPluginsEndWithTheBroker(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := server.Start(t, server.Options{Dir: dir, Config: fmt.Sprintf(`
		jetstream { store_dir: "state" }
		storage { main: { process: "/bin/sh", args: ["-c", %q], config: { dir: "data" } } }`,
		"/bin/sleep 300 & echo $! >child; exec "+program(t)+" file")})
	text, _ := os.ReadFile(filepath.Join(dir, "child"))
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	s.Kill()
	awaitEnd(t, child)
}
