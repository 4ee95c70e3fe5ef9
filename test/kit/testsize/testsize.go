package testsize

import (
	"os"
	"testing"
)

// Variable is the environment variable that selects the full size when it is not empty.
const Variable = "TRELLIS_TEST_FULL"

// Full reports whether tests run at full size.
func Full() bool { return os.Getenv(Variable) != "" }

// Pick returns full when tests run at full size, and small otherwise.
func Pick[T any](small, full T) T {
	if Full() {
		return full
	}
	return small
}

// FullOnly skips the test unless tests run at full size. It is for further combinations of drivers, runtimes or
// languages whose checks the default size already makes in other combinations.
func FullOnly(tb testing.TB) {
	tb.Helper()
	if !Full() {
		tb.Skipf("runs at full size (%s=1)", Variable)
	}
}
