// Package testsize selects between the two sizes of the test suite.
//
// By default, randomised and scale tests run at a small size with fixed seeds. With TRELLIS_TEST_FULL=1, which
// ".ci/run full" sets, they run their long campaigns. Both sizes make the same assertions.
package testsize

import "os"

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
