package program

import (
	"fmt"
	"strings"
)

// signalError is an error of --signal. Scripts depend on its text.
type signalError struct{ Text string }

func (e *signalError) Error() string { return e.Text }

func signalErrorf(format string, args ...any) error {
	return &signalError{fmt.Sprintf(format, args...)}
}

// sendSignal implements --signal WORD[=TARGET] (process, signals). On Windows the target may be a service.
func sendSignal(text string) error {
	word, target, _ := strings.Cut(text, "=")
	target, rest, more := strings.Cut(target, "=")
	if more {
		return signalErrorf("invalid signal parameters: [%s]", strings.ReplaceAll(rest, "=", " "))
	}
	return deliver(word, target)
}
