// Package testsize selects between the two sizes of the test suite.
//
// By default, randomised and scale tests run at a small size with fixed seeds. With TRELLIS_TEST_FULL=1, which
// ".ci/run full" sets, they run their long campaigns. Both sizes make the same assertions.
package testsize
