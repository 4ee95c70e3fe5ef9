package server

import (
	"testing"
	"time"
)

// Punctual does something whose end is set by a timer of the program, and fails the test unless it
// takes from least to most. On a busy machine it may take longer, so whoever was late has a few more
// tries: a timer that is set wrong is late each time.
func Punctual(tb testing.TB, least, most time.Duration, do func()) {
	tb.Helper()
	for tries := 5; ; tries-- {
		began := time.Now()
		do()
		switch took := time.Since(began); {
		case took < least:
			tb.Errorf("it took %v, which is less than %v", took, least)
			return
		case took <= most:
			return
		case tries == 1:
			tb.Errorf("it took %v, which is more than %v", took, most)
			return
		}
	}
}
