package redact

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestSummaryLeavesOutWhatMayQuoteAMessage(t *testing.T) {
	t.Parallel()
	inner := Quoting(fmt.Errorf("no key 4111: %w", io.EOF), "a failure")
	err := fmt.Errorf("rule 1: %w, twice", inner)
	for _, wrapped := range []error{err, Checked(err)} {
		shown := Summarized(wrapped)
		if shown.Error() != "rule 1: a failure, twice" || !errors.Is(shown, io.EOF) {
			t.Errorf("%v is summarized as %v", wrapped, shown)
		}
	}
	changed := Replace(err, strings.NewReplacer("key", "member"))
	if text, _ := Summary(changed); text != "a failure" {
		t.Errorf("%v is summarized as %v", changed, text)
	}
}

func TestRejectionKeepsOnlyTheTransformsName(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"stream is full: 4 bytes":                    "stream is full: 4 bytes",
		"send: rejected by a/b: rejected by c: 4111": "send: rejected by a/b",
	} {
		if got := Rejection(errors.New(text)); got != want {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}
