//go:build integration && unix

package commands

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// example is one command of the page, with what the page shows behind it.
type example struct {
	line    int
	command string // its further lines begin with "> " in the page
	shown   string
}

// examples reads the fenced blocks of a page that are marked console.
func examples(t *testing.T, path string) []example {
	t.Helper()
	page, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer page.Close()
	var all []example
	inside := false
	lines := bufio.NewScanner(page)
	for number := 1; lines.Scan(); number++ {
		line := lines.Text()
		switch {
		case strings.HasPrefix(line, "```"):
			inside = line == "```console"
		case !inside:
		case strings.HasPrefix(line, "$ "):
			all = append(all, example{line: number, command: line[2:] + "\n"})
		case strings.HasPrefix(line, "> "):
			all[len(all)-1].command += line[2:] + "\n"
		default:
			all[len(all)-1].shown += line + "\n"
		}
	}
	if lines.Err() != nil || len(all) == 0 {
		t.Fatalf("%d examples, %v", len(all), lines.Err())
	}
	return all
}

// form is what the output of the example matches: its text, with anything for "...". A page does not show the space
// that ends an exported line of JSON.
func (e example) form() *regexp.Regexp {
	pattern := strings.NewReplacer(`\.\.\.`, `.*?`, "\\}\n", "\\} ?\n").Replace(regexp.QuoteMeta(e.shown))
	return regexp.MustCompile(`(?s)^` + pattern + `$`)
}

// Each page is typed into one shell, from its first example to its last, together with the pages that continue it.
func TestPages(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for _, pages := range [][]string{
		{"guides/auth/account-server.md"},
		{"guides/auth/leases.md"},
		{"guides/auth/subjects.md"},
		{"guides/clusters/README.md"},
		{"guides/clusters/replication.md", "guides/clusters/operations.md"},
		{"guides/daemon/logs.md"},
		{"guides/daemon/memory.md"},
		{"guides/daemon/monitoring.md"},
		{"guides/daemon/security.md"},
		{"guides/daemon/shutdown.md"},
		{"guides/storage/README.md", "guides/storage/backup.md", "guides/recovery.md"},
		{"guides/storage/sizing.md"},
		{"guides/storage/sql.md"},
		{"guides/storage/tiered.md"},
		{"reference/stores.md", "guides/storage/moving.md", "reference/backup.md", "reference/damage.md"},
		{"guides/transforms/cookbook.md"},
		{"guides/transforms/deploy.md"},
		{"guides/transforms/rules.md"},
		{"guides/transforms/schemas.md"},
		{"reference/commands.md"},
	} {
		t.Run(pages[0], func(t *testing.T) {
			t.Parallel()
			typePages(t, pages)
		})
	}
}

func typePages(t *testing.T, pages []string) {
	t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skipf("NOT TESTED: the examples of docs/%s, without bash", pages[0])
	}
	s, monitor := monitored(t)
	bin := t.TempDir()
	program, err := filepath.Abs(server.Binary(t))
	if err == nil {
		err = os.Symlink(program, filepath.Join(bin, "trellis"))
	}
	if err != nil {
		t.Fatal(err)
	}
	shell := exec.Command(bash, "--norc")
	shell.Dir = t.TempDir()
	shell.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "NATS_URL="+s.URL(""))
	out := output{grown: make(chan struct{})}
	shell.Stdout, shell.Stderr = &out, &out
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, err := shell.StdinPipe()
	if err == nil {
		err = shell.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // with what a page that failed has left in the background
		_ = shell.Wait()                                      // what failed was told
	})
	replacements := []string{"8222", monitor}
	for _, port := range []string{"9090", "9091", "9092", "9093", "6222", "6223", "6224", "6225"} {
		replacements = append(replacements, port, strconv.Itoa(freeport.Port(t)))
	}
	ports := strings.NewReplacer(replacements...)
	for _, page := range pages {
		for _, e := range examples(t, filepath.Join("..", "..", "..", "docs", page)) {
			if _, err := exec.LookPath("sqlite3"); err != nil && strings.HasPrefix(e.command, "sqlite3 ") {
				t.Skipf("NOT TESTED: the examples of docs/%s, without sqlite3", page)
			}
			e.command = ports.Replace(e.command)
			e.try(t, page, in, &out)
		}
	}
}

// try types the command and waits for what the page shows.
func (e example) try(t *testing.T, page string, in io.Writer, out *output) {
	t.Helper()
	before, _ := out.now()
	mark := fmt.Sprintf("--- example of line %d\n", e.line)
	fmt.Fprintf(in, "%secho '%s'\n", e.command, strings.TrimSpace(mark))
	form := e.form()
	deadline := time.After(server.Patience)
	for {
		now, grown := out.now()
		got := now[len(before):]
		// What runs in the background may write behind the mark.
		if text := strings.Replace(got, mark, "", 1); text != got && form.MatchString(text) {
			return
		}
		select {
		case <-grown:
		case <-deadline:
			t.Fatalf("docs/%s:%d: %s prints\n%s\nand not\n%s", page, e.line, e.command, got, e.shown)
		}
	}
}
