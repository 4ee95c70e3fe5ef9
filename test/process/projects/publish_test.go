//go:build integration

package projects

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/wasm"
)

// publishPrograms are payloads for the guests in testdata/publish.*. Each letter is a call: p publishes the subject, q
// publishes with all options, r publishes the subject while it writes a replacement, k keeps, d drops and f fails.
var publishPrograms = []string{"k", "pk", "kq", "qpd", "dpq", "r", "k", "rqr", "prrrp"}

// describeResult and describeProgram write what becomes of a message in the same way.
func describeResult(r transform.Result) []string {
	lines := []string{fmt.Sprint(r.Verdict)}
	for n := range r.Messages {
		lines = append(lines, string(r.Message(n, transform.Message{}).Payload))
	}
	for _, p := range r.Publications() {
		lines = append(lines, fmt.Sprintf("%s %q %q %d %t", p.Subject, p.Header, p.Payload, p.QoS, p.Retain))
	}
	return lines
}

func describeProgram(m transform.Message) []string {
	program := string(m.Payload)
	verdict := transform.Replaced
	if strings.Contains(program, "k") {
		verdict = transform.Unchanged
	} else if strings.Contains(program, "d") {
		verdict = transform.Dropped
	}
	lines := append([]string{fmt.Sprint(verdict)}, slices.Repeat([]string{"xy"}, strings.Count(program, "r"))...)
	for _, letter := range program {
		switch letter {
		case 'p', 'r':
			lines = append(lines, fmt.Sprintf(`audit.plain "" %q 0 false`, m.Subject))
		case 'q':
			lines = append(lines, `audit.full "NATS/1.0\r\nA: b\r\n\r\n" "" 1 true`)
		}
	}
	return lines
}

// checkPublications passes batches to a built guest of testdata/publish.*, some of which end with a failure.
func checkPublications(t *testing.T, runtime pluginRuntime, file, options string) {
	settings, err := conformance.Settings(t, runtime.Options(), options)
	if err != nil {
		t.Fatal(err)
	}
	a := &artefact.Artefact{Name: "mine", Location: file, Settings: settings, Log: slog.New(slog.DiscardHandler)}
	p, err := runtime.Load(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	opened, _ := transformtest.Open(t, p.Transform, "{}")
	for _, last := range [][]string{nil, {"pf"}, nil, {"fp"}, nil} {
		batch := &transform.Batch{Hook: transform.OnPublish}
		for i, program := range slices.Concat(publishPrograms, last) {
			subject := strings.Repeat("a", 1+i*i*i*20) // up to more than a page of memory in all
			batch.Messages = append(batch.Messages,
				transform.Message{Subject: []byte(subject), Payload: []byte(program)})
		}
		answer := new(transform.Answer)
		err := opened.Transform(t.Context(), batch, answer)
		if errors.As(err, new(*frame.FailureError)) != (last != nil) || err != nil && last == nil {
			t.Fatalf("with %q at the end: %v", last, err)
		}
		for i, program := range publishPrograms {
			got, want := describeResult(answer.Result(i, 0)), describeProgram(batch.Messages[i])
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %.60q, want %.60q", program, got, want)
			}
		}
	}
}

func TestKitsPublishBesideEveryResult(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	for language, kit := range map[string]struct {
		module string
		files  map[string]string // from testdata
	}{
		"c":              {"mine.wasm", map[string]string{"mine.c": "publish.c", "mine_test.c": "publish_test.c"}},
		"assemblyscript": {"mine.wasm", map[string]string{"mine.ts": "publish.ts", "mine.test.ts": "publish.test.ts"}},
		"rust": {
			"target/wasm32-unknown-unknown/release/mine.wasm", map[string]string{"src/lib.rs": "publish.rs"},
		},
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			need(t, language)
			need(t, language+" tests")
			folder := newProject(t, "transform", language)
			for name, source := range kit.files {
				write(t, folder, name, readText(t, filepath.Join("testdata", source)))
			}
			trellis(t, folder, "plugin", "build")
			checkPublications(t, wasm.Runtime{}, filepath.Join(folder, kit.module), "{}")
			if language != "rust" { // whose unit test is in testdata/kit_tests.rs
				passesUnitTests(t, folder)
			}
		})
	}
}
