//go:build integration && unix

package projects

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestTutorialPrintsWhatItShows(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	l := &learner{reader: newReader(t)}
	source, err := gotool.ModuleRoot()
	l.must(err)
	page := readText(t, filepath.Join(source, "docs", "tutorial.md"))
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		language, text := block[1], block[2]
		switch {
		case strings.HasPrefix(text, "sudo "): // test/process/deploy runs that one under systemd
		case fileComment.MatchString(text):
			l.save(text)
		case language != "console":
			t.Errorf("this block names no file:\n%s", text)
		case !strings.HasPrefix(text, "$ "):
			l.await(text)
		default:
			for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
				command, shown, _ := strings.Cut(step, "\n")
				l.try(command, shown)
			}
		}
	}
}

// learner is a reader who compares what the terminals print with the page.
type learner struct {
	*reader
	latest func() string // what the latest command that keeps running has printed
}

// try types a command. A server and a subscriber keep running in a terminal of their own.
func (l *learner) try(command, shown string) {
	if serverCommand.MatchString(command) {
		l.enter(command)
		l.latest = l.server.Stderr
		l.await(shown)
		return
	}
	l.t.Log(command)
	address := "NATS_URL=" + l.server.URL("")
	if arguments, subscribes := strings.CutPrefix(command, "trellis sub "); subscribes {
		cmd := terminal(l.t, l.dir, `exec "$TRELLIS" sub `+arguments, address) // so the end of the test ends it
		screen, err := os.Create(filepath.Join(l.t.TempDir(), "screen"))
		l.must(err)
		defer screen.Close()
		cmd.Stdout = screen
		cmd.Stderr = screen
		l.must(cmd.Start())
		l.t.Cleanup(func() { _ = cmd.Wait() }) // its output is what counts
		l.latest = func() string { return readText(l.t, screen.Name()) }
		l.await(shown)
		return
	}
	out, err := terminal(l.t, l.dir, command, address).CombinedOutput()
	showsError := strings.HasPrefix(shown, "trellis: ")
	if (err != nil) != showsError || !regexp.MustCompile(`^`+shownPattern(shown)+`\s*$`).Match(out) {
		l.t.Fatalf("the error is %v, and the command prints\n%s\nThe page shows\n%s", err, out, shown)
	}
}

// await waits until the latest command that keeps running has printed what the page shows.
func (l *learner) await(shown string) {
	form := regexp.MustCompile(shownPattern(shown))
	poll.Until(l.t, func() error {
		printed := l.latest()
		if !form.MatchString(printed) {
			return fmt.Errorf("the terminal shows\n%s\nThe page shows\n%s", printed, shown)
		}
		return nil
	})
}

// shownPattern matches the output that a page shows, with anything for "...".
func shownPattern(shown string) string {
	return strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(shown)), `\.\.\.`, `(?s:.*)`)
}
