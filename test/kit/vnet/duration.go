package vnet

import (
	"testing"
	"time"
)

// ExpectDuration fails a [Test] unless do takes from least to most of virtual time.
func ExpectDuration(tb testing.TB, least, most time.Duration, do func()) {
	tb.Helper()
	if Current() == nil {
		tb.Fatal("a duration has no upper bound in real time; use vnet.Test")
	}
	began := time.Now()
	do()
	if took := time.Since(began); took < least || took > most {
		tb.Errorf("it took %v, want %v to %v", took, least, most)
	}
}
