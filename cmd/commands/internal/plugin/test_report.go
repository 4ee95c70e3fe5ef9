package plugin

import (
	"errors"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
)

// testReport is the result of a conformance test, for --json.
type testReport struct {
	Plugin string `json:"plugin,omitempty"`
	Passed bool   `json:"passed"`
	// Error is why no test has run.
	Error     string        `json:"error,omitempty"`
	Tests     []*testResult `json:"tests"`
	NotTested []notTested   `json:"not_tested,omitempty"`
}

// testResult is the result of one test. A test fails if one within it does.
type testResult struct {
	Name   string `json:"name"`
	Result string `json:"result"` // pass, fail or skip
	Output string `json:"output,omitempty"`
}

// notTested is a check that the runtime makes impossible.
type notTested struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// watchedWriter tells whether a command has printed its result.
type watchedWriter struct {
	io.Writer
	written bool
}

func (w *watchedWriter) Write(p []byte) (int, error) {
	w.written = true
	return w.Writer.Write(p)
}

// printFailure prints the report of a test that could not run, and returns the cause.
func printFailure(out io.Writer, cause error) error {
	return errors.Join(cause, printJSON(out, testReport{Error: cause.Error(), Tests: []*testResult{}}))
}

// capture diverts the process's standard output, which is the only place where the package testing reports results. It
// returns a test that must run last, and prints the report to out.
func (r *testReport) capture(out io.Writer) (testing.InternalTest, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return testing.InternalTest{}, err
	}
	os.Stdout = writer
	captured := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(reader) // a pipe ends without an error
		captured <- text
	}()
	report := func(t *testing.T) {
		_ = writer.Close() // what the package prints from now on is dropped
		r.Tests = parseResults(string(<-captured))
		if err := printJSON(out, r); err != nil {
			t.Fail()
		}
	}
	return testing.InternalTest{Name: "report", F: report}, nil
}

var (
	switchLine = regexp.MustCompile(`^=== (?:RUN|CONT|NAME|PAUSE) +(\S*)`)
	resultLine = regexp.MustCompile(`^ *--- (PASS|FAIL|SKIP): (\S+) \([\d.]+s\)$`)
)

// parseResults returns the tests in verbose output, in the order of their start. It leaves out the top-level ones,
// which are the command's own.
func parseResults(output string) []*testResult {
	results := []*testResult{}
	byName := make(map[string]*testResult)
	var current *testResult
	for line := range strings.SplitSeq(output, "\n") {
		started, ended := switchLine.FindStringSubmatch(line), resultLine.FindStringSubmatch(line)
		switch {
		case started != nil:
			_, name, isNested := strings.Cut(started[1], "/")
			if isNested && byName[started[1]] == nil {
				byName[started[1]] = &testResult{Name: name, Result: "fail"} // until its result is seen
				results = append(results, byName[started[1]])
			}
			current = byName[started[1]]
		case ended != nil:
			if result := byName[ended[2]]; result != nil {
				result.Result = strings.ToLower(ended[1])
			}
			current = nil
		case current != nil && line != "":
			current.Output += strings.TrimPrefix(line, "    ") + "\n"
		}
	}
	return results
}
