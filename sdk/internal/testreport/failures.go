package testreport

import (
	"sync"
	"testing"
)

// Failures remembers the cases that have failed in one run of a suite. The zero value is ready, and safe for concurrent
// use.
type Failures struct{ names sync.Map }

// Add marks a case as failed, after its own test has reported why.
func (f *Failures) Add(name string) { f.names.Store(name, true) }

// Has reports whether a case has failed.
func (f *Failures) Has(name string) bool {
	_, failed := f.names.Load(name)
	return failed
}

// Report fails the test with a case's mismatches, unless there are none or the case has failed before.
func (f *Failures) Report(t testing.TB, name string, mismatches []string) {
	t.Helper()
	if len(mismatches) == 0 {
		return
	}
	if _, reported := f.names.LoadOrStore(name, true); reported {
		return
	}
	for _, mismatch := range mismatches {
		t.Errorf("%s: %s", name, mismatch)
	}
}
