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

// Extended reports whether the extended tests run.
func Extended() bool { return Full() || os.Getenv("TRELLIS_TEST_EXTENDED") != "" }

// PickExtended returns extended when the extended tests run, and small otherwise.
func PickExtended[T any](tb testing.TB, small, extended T) T {
	tb.Helper()
	if Extended() {
		return extended
	}
	tb.Log("larger as an extended test (TRELLIS_TEST_EXTENDED=1)")
	return small
}

// ExtendedOnly skips the test unless the extended tests run. It is for tests that need a database server, and for those
// that take seconds of CPU time.
func ExtendedOnly(tb testing.TB) {
	tb.Helper()
	if !Extended() {
		tb.Skip("an extended test (TRELLIS_TEST_EXTENDED=1)")
	}
}

// BuildsProject skips the test unless TRELLIS_TOOLCHAINS is set, as in the units of the full run. It is for tests
// that run a compiler on a project outside this module, which is slow and may need a package registry.
func BuildsProject(tb testing.TB) {
	tb.Helper()
	if os.Getenv("TRELLIS_TOOLCHAINS") == "" {
		tb.Skip("builds another project (TRELLIS_TOOLCHAINS=1)")
	}
}
