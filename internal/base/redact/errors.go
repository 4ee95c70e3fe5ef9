package redact

import (
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/rejection"
)

// replacedError is an error with another text.
type replacedError struct {
	text  string
	cause error
}

func (e *replacedError) Error() string { return e.text }

func (e *replacedError) Unwrap() error { return e.cause }

// Replace returns an error with the replacements in its text. The error and the replacer may be nil.
func Replace(err error, r *strings.Replacer) error {
	if err == nil || r == nil {
		return err
	}
	if text := r.Replace(err.Error()); text != err.Error() {
		return &replacedError{text, err}
	}
	return err
}

// Attributes returns the keys and values of a log line with the replacements. The replacer may be nil.
func Attributes(attributes []any, r *strings.Replacer) []any {
	if r == nil {
		return attributes
	}
	replaced := make([]any, len(attributes))
	for i, a := range attributes {
		replaced[i] = r.Replace(fmt.Sprint(a))
	}
	return replaced
}

// quotingError is an error whose text may quote a message.
type quotingError struct {
	error
	summary string
}

func (e *quotingError) Unwrap() error { return e.error }

// Quoting marks an error whose text may quote a message. [Summary] shows summary in place of that text.
func Quoting(err error, summary string) error { return &quotingError{err, summary} }

// Checked declares that an error quotes no message, apart from what [Quoting] has marked in it.
func Checked(err error) error {
	summary, _ := Summary(err)
	return Quoting(err, summary)
}

// Summary returns an error's text for logs and monitoring, and whether [Quoting] has marked a part of it.
func Summary(err error) (text string, marked bool) {
	quoting, marked := errors.AsType[*quotingError](err)
	if !marked {
		return err.Error(), false
	}
	before, after, found := strings.Cut(err.Error(), quoting.Error())
	if !found || quoting.Error() == "" {
		return quoting.summary, true
	}
	return before + quoting.summary + after, true
}

// Summarized returns an error with its [Summary] as its text.
func Summarized(err error) error {
	if text, marked := Summary(err); marked {
		return &replacedError{text, err}
	}
	return err
}

// Rejection returns an error's text without the reason for which a transform has rejected a message, which may quote
// that. It works on the text, because such errors also arrive in responses.
func Rejection(err error) string { return rejection.WithoutReason(fmt.Sprint(err)) }

// IsPanic recognizes the first line that a Go or Rust program prints when it panics. Its text may quote a message.
func IsPanic(line string) bool {
	isRust := strings.HasPrefix(line, "thread '") && strings.Contains(line, " panicked at ")
	return isRust || strings.HasPrefix(line, "panic: ")
}
