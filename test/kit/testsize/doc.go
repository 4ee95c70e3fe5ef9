// Package testsize selects how much of the test suite runs.
//
// By default, randomised and scale tests run at a small size with fixed seeds. TRELLIS_TEST_EXTENDED=1, which
// ".ci/run full" sets, adds the tests that need a database server, and the slowest ones. With TRELLIS_TEST_FULL=1,
// which ".ci/run search" sets, all of these run their long campaigns. Both sizes make the same assertions.
package testsize
