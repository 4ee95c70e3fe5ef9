//go:build integration

package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A step is a fenced block of a page, as far as tests carry it out: commands with what
// they print (marked console), or a file (marked with a language and its path).
type step struct {
	line int // of the fence
	// commands are empty for a file.
	commands []transcript
	path     string
	text     string
}

// A transcript is a command and what it prints.
type transcript struct {
	line   int
	script string
	output string // "..." stands for anything, on a line of its own for any lines
}

// steps reads a page in Markdown.
func steps(page string) []step {
	var all []step
	var open *step
	var text strings.Builder
	for i, line := range strings.Split(page, "\n") {
		mark, fence := strings.CutPrefix(line, "```")
		switch {
		case fence && open == nil:
			open = &step{line: i + 1}
			text.Reset()
			if _, path, found := strings.Cut(mark, " "); found {
				open.path = path
			} else if mark != "console" {
				open.line = 0 // only shown
			}
		case fence:
			if open.path != "" {
				open.text = text.String()
			} else {
				open.commands = transcripts(open.line, text.String())
			}
			if open.line != 0 {
				all = append(all, *open)
			}
			open = nil
		case open != nil:
			text.WriteString(line + "\n")
		}
	}
	return all
}

// readFile reads a file of the repository.
func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// section returns a second-level section of a page. Empty lines replace the text before it, to keep line numbers.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	before, after, found := strings.Cut(readFile(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	text, _, _ := strings.Cut(after, "\n## ")
	return strings.Repeat("\n", strings.Count(before, "\n")+2) + text
}

// transcripts splits what a terminal shows; fence is the line before it.
func transcripts(fence int, text string) []transcript {
	var all []transcript
	number := fence
	for line := range strings.Lines(text) {
		number++
		if command, found := strings.CutPrefix(line, "$ "); found {
			all = append(all, transcript{line: number, script: strings.TrimSpace(command)})
		} else if len(all) > 0 {
			all[len(all)-1].output += line
		}
	}
	return all
}

// matches reports whether a command printed what a page says.
func matches(want, got string) bool {
	var pattern strings.Builder
	pattern.WriteString(`\A`)
	for line := range strings.Lines(want) {
		if line == "...\n" {
			pattern.WriteString(`(?s:.*)`)
			continue
		}
		for i, part := range strings.Split(line, "...") {
			if i > 0 {
				pattern.WriteString(`.*`)
			}
			pattern.WriteString(regexp.QuoteMeta(part))
		}
	}
	pattern.WriteString(`\z`)
	if got != "" && !strings.HasSuffix(got, "\n") {
		got += "\n"
	}
	return regexp.MustCompile(pattern.String()).MatchString(got)
}

func TestSteps(t *testing.T) {
	const page = "Text.\n```console\n$ one\nout\n$ two\n```\n```nats /etc/x\na: 1\n```\n```bat\nshown\n```\n"
	all := steps(page)
	if len(all) != 2 || len(all[0].commands) != 2 || all[1].path != "/etc/x" || all[1].text != "a: 1\n" {
		t.Fatalf("steps %+v", all)
	}
	if got, want := all[0].commands[0], (transcript{line: 3, script: "one", output: "out\n"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		want, got string
		match     bool
	}{
		{"", "", true},
		{"", "anything\n", false},
		{"a ... c\n", "a b c", true},
		{"a ... c\n", "a b\nc\n", false},
		{"a\n...\n", "a\nb\nc\n", true},
		{"...\nc\n", "a\nb\nc\n", true},
		{"...\n", "", true},
		{"a.c\n", "abc\n", false},
	} {
		if got := matches(c.want, c.got); got != c.match {
			t.Errorf("matches(%q, %q) = %t", c.want, c.got, got)
		}
	}
}
