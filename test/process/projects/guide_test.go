//go:build integration

package projects

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// The commands of docs/plugins/README.md are run as they stand there, each block in a terminal of its own.
func TestFirstFiveMinutes(t *testing.T) {
	testsize.BuildsProject(t)
	need(t, "c")
	page, err := os.ReadFile("../../../docs/plugins/README.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := shellBlock.FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 4 {
		t.Fatalf("the page has %d blocks of commands", len(blocks))
	}
	project, broker, found := strings.Cut(blocks[0][1], "trellis -c ")
	if !found {
		t.Fatalf("no broker is started by\n%s", blocks[0][1])
	}
	folder := t.TempDir()
	if out, err := terminal(t, folder, project).CombinedOutput(); err != nil || !strings.Contains(string(out), "conforms to its contract") {
		t.Fatalf("%v\n%s%s", err, project, out)
	}
	s := server.Start(t, server.Options{Dir: filepath.Join(folder, "tenant"), Args: []string{"-c", strings.TrimSpace(broker)}})

	var seen strings.Builder
	subscriber := terminal(t, folder, blocks[1][1], "NATS_URL="+s.URL(""))
	subscriber.Stdout = &seen
	if err := subscriber.Start(); err != nil {
		t.Fatal(err)
	}
	over := make(chan error, 1)
	go func() { over <- subscriber.Wait() }()
	for waiting := true; waiting; { // the subscriber may not listen yet
		if out, err := terminal(t, folder, blocks[2][1], "NATS_URL="+s.URL("")).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		select {
		case err := <-over:
			if waiting = false; err != nil {
				t.Errorf("subscriber: %v", err)
			}
		case <-time.After(100 * time.Millisecond):
		}
	}
	if !strings.Contains(seen.String(), "ACME.orders.new") || !strings.Contains(seen.String(), "tea") {
		t.Errorf("the subscriber saw %q", seen.String())
	}
	if out, err := terminal(t, folder, blocks[3][1]).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s%s", err, blocks[3][1], out)
	}
	s.WaitFor("Reloaded plugin tenant")
}

// terminal is a shell that runs commands in a folder, in which trellis is the program under test.
func terminal(t *testing.T, folder, commands string, variables ...string) *exec.Cmd {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "bash", "-e", "-c", `trellis() { "$TRELLIS" "$@"; }; `+commands)
	shell.Dir, shell.Env = folder, environment(append(variables, "TRELLIS="+server.Binary(t))...)
	return shell
}
