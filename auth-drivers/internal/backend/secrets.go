package backend

import (
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	maxErrorLength = 500
	// A shorter secret would be found in ordinary words, and be revealed by the gaps.
	minHiddenLength = 4
)

// IsText reports whether a backend receives s unchanged. JSON replaces invalid UTF-8, and databases may stop at a NUL,
// so different credentials would become equal.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

// Redact returns an error with the text that RedactText makes. Of its chain, only the marks of package outage
// are kept.
func Redact(err error, attempt *auth.Attempt, others ...string) error {
	redacted := errors.New(RedactText(err.Error(), attempt, others...))
	if outage.IsUnreachable(err) {
		redacted = outage.Unreachable(redacted)
	}
	if outage.IsUnavailable(err) {
		redacted = outage.Unavailable(redacted)
	}
	if pause, throttled := outage.RetryAfter(err); throttled {
		return outage.Throttled(redacted, pause)
	}
	return redacted
}

// RedactText returns a text that may quote a backend as one short line, without the attempt's secrets or the others.
func RedactText(text string, attempt *auth.Attempt, others ...string) string {
	for _, secret := range append([]string{attempt.Password, attempt.Token}, others...) {
		if len(secret) >= minHiddenLength {
			quoted := strconv.Quote(secret)
			text = strings.NewReplacer(secret, "[REDACTED]", quoted[1:len(quoted)-1], "[REDACTED]").Replace(text)
		}
	}
	text = strings.Join(strings.FieldsFunc(text, printable.IsControl), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxErrorLength)], "")
}
