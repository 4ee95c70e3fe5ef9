package howto

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/server"
)

// commandTime limits a command. The slowest one builds a plugin.
const commandTime = 10 * time.Minute

// Script returns a command line, for a test that runs it in its own way.
func (d *Dir) Script(selector string) string {
	d.tb.Helper()
	e := d.scenario.command(d.tb, selector)
	if len(e.output) == 0 {
		d.scenario.use(e)
	}
	return d.localize(e.text)
}

// Args returns the words of a simple command after the program's name, as the shell expands them.
func (d *Dir) Args(selector string) []string {
	d.tb.Helper()
	return d.words(selector)[1:]
}

func (d *Dir) words(selector string) []string {
	d.tb.Helper()
	out, err := d.shell(`printf '%s\0' ` + d.Script(selector)).Output()
	if err != nil || len(out) == 0 {
		d.tb.Fatalf("%s: %q is not a simple command: %v", d.scenario.page, d.Script(selector), err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

// Run runs a command in the shell and returns its output. The command must succeed and print what the page shows.
// The test is skipped if the program is not installed.
func (d *Dir) Run(selector string) string {
	d.tb.Helper()
	out, err := d.prepare(selector).CombinedOutput()
	if err != nil {
		d.tb.Fatalf("%s: %s: %v\n%s", d.scenario.page, d.Script(selector), err, out)
	}
	d.Check(selector, string(out))
	return string(out)
}

// Background is Run for a command that waits for something, such as a subscriber. It returns once the command has
// printed the first line shown. The function wait waits for its end.
func (d *Dir) Background(selector string) (wait func()) {
	d.tb.Helper()
	log, err := os.Create(filepath.Join(d.tb.TempDir(), "output"))
	if err != nil {
		d.tb.Fatal(err)
	}
	defer log.Close()
	output := func() string {
		text, _ := os.ReadFile(log.Name()) // a missing file shows as missing output
		return string(text)
	}
	cmd := d.prepare(selector)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		d.tb.Fatal(err)
	}
	e := d.scenario.command(d.tb, selector)
	d.await(e, e.output[:min(1, len(e.output))], output)
	return func() {
		d.tb.Helper()
		d.await(e, e.output, output)
		if err := cmd.Wait(); err != nil {
			d.tb.Fatalf("%s: %s: %v\n%s", d.scenario.page, d.Script(selector), err, output())
		}
		d.scenario.use(e)
	}
}

// Check expects a command's output to have the lines that the page shows.
func (d *Dir) Check(selector, output string) {
	d.tb.Helper()
	e := d.scenario.command(d.tb, selector)
	d.scenario.use(e)
	if line := d.missing(e.output, output); line != "" {
		d.tb.Errorf("%s: %s\ndoes not print %q:\n%s", d.scenario.page, e.text, line, output)
	}
}

// await waits until a running command's output has the lines.
func (d *Dir) await(e *entry, lines []string, output func() string) {
	d.tb.Helper()
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(server.Patience); ; <-poll.C {
		line := d.missing(lines, output())
		if line == "" {
			return
		}
		if time.Now().After(deadline) {
			d.tb.Fatalf("%s: %s\ndoes not print %q:\n%s", d.scenario.page, e.text, line, output())
		}
	}
}

func (d *Dir) missing(shown []string, output string) string {
	var lines []string
	for _, line := range shown {
		lines = append(lines, d.localize(line))
	}
	return missingLine(lines, output)
}

// externalTools are the programs of the pages that a machine may lack.
var externalTools = map[string]bool{"curl": true, "nats": true, "logrotate": true}

func (d *Dir) prepare(selector string) *exec.Cmd {
	d.tb.Helper()
	script := d.Script(selector)
	if program, _, _ := strings.Cut(script, " "); externalTools[program] {
		installed.Need(d.tb, program)
	}
	return d.shell(`PATH="` + d.programs() + `:$PATH"; ` + script)
}

// shell returns a command that runs the script in the directory. Clients connect to the documented port 4222.
func (d *Dir) shell(script string) *exec.Cmd {
	d.tb.Helper()
	installed.Need(d.tb, "bash")
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	d.tb.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.WaitDelay = d.Path, server.Patience
	cmd.Env = append(os.Environ(), d.Env...)
	cmd.Env = append(cmd.Env, "no_proxy=*", "NATS_URL=nats://"+d.Addr("4222"), "NATS_TIMEOUT="+server.Patience.String())
	return cmd
}

// programs returns a directory with links to the program under test, by the names that the pages use.
func (d *Dir) programs() string {
	d.tb.Helper()
	if d.bin != "" {
		return d.bin
	}
	binary, err := filepath.Abs(server.Binary(d.tb))
	if err != nil {
		d.tb.Fatal(err)
	}
	d.bin = d.tb.TempDir()
	for _, name := range []string{"trellis", "nats-top", "nats-streaming-server"} {
		if err := os.Symlink(binary, filepath.Join(d.bin, name)); err != nil {
			d.tb.Skipf("NOT TESTED: no symbolic links: %v", err)
		}
	}
	return d.bin
}
