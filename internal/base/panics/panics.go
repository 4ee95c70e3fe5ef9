package panics

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
)

// ErrRecovered is the error of a request that has caused a panic. It reveals nothing about the cause.
var ErrRecovered = errors.New("internal error: see the server's log")

// Logger receives the report of a panic.
type Logger interface {
	Errorf(format string, args ...any)
}

// Slog adapts a structured logger.
func Slog(log *slog.Logger) Logger { return structured{log} }

type structured struct{ log *slog.Logger }

func (s structured) Errorf(format string, args ...any) { s.log.Error(fmt.Sprintf(format, args...)) }

var total atomic.Int64

// Total returns the number of panics that were counted.
func Total() int64 { return total.Load() }

// Count counts a panic that the caller has recovered from, and reports itself.
func Count() { total.Add(1) }

// Recover stops a panic, logs and counts it, and sets *err to [ErrRecovered]. It must be deferred directly.
func Recover(log Logger, err *error) {
	cause := recover()
	if cause == nil {
		return
	}
	Count()
	log.Errorf("A request has failed with a panic: %.200q; stack: %q", fmt.Sprint(cause), debug.Stack())
	*err = ErrRecovered
}
