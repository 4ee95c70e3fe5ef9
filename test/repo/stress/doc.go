// Command stress repeats tests under the race detector and beside busy loops, to find those that fail only sometimes.
// ".ci/run stress" calls it from the top of the repository.
//
// It compares the working tree with the commit -base. Each test function that is new or differs runs 20 times. A change
// of a helper or of the product can make any test beside it flaky, so all tests of such a package are also repeated,
// for the duration -time and at least once. With -all, so are those of every package that runs in real time.
//
// Tests run at their default size. A changed test that is skipped there runs as an extended one; if it is still
// skipped, or needs a build tag, it is reported as NOT TESTED. A package's first failure ends its runs.
//
// Arguments limit the run to those folders and the ones below them. With -list, the new and edited tests are
// printed, and nothing runs.
package main
