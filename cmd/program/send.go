package program

import (
	"fmt"
	"strings"
)

// signalError says why a signal was not sent, in words that scripts know.
type signalError struct{ Text string }

func (e *signalError) Error() string { return e.Text }

func signalErrorf(format string, args ...any) error {
	return &signalError{fmt.Sprintf(format, args...)}
}

// sendSignal carries out --signal: a word alone, or word=target (process,
// signals). The target is a process, or a service where there are no signals.
func sendSignal(text string) error {
	word, target, _ := strings.Cut(text, "=")
	target, rest, more := strings.Cut(target, "=")
	if more {
		return signalErrorf("invalid signal parameters: [%s]", strings.ReplaceAll(rest, "=", " "))
	}
	return deliver(word, target)
}
