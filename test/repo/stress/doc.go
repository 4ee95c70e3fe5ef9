// Command stress repeats tests under the race detector and beside busy loops, to find those that fail only sometimes.
// ".ci/run stress" calls it from the top of the repository.
//
// It compares the working tree with the commit -base. First, each test function that is new or differs runs once,
// however long that takes. Then the packages take turns beside the busy loops, with equal shares of the time, and
// repeat those tests up to 20 times. A change of a helper or of the product can make any test beside it flaky, so all
// tests of such a package take turns too. With -all, so do those of every package that runs in real time.
//
// The time limit, -for, begins after compiling. No turn starts that is likely to exceed it, and one that has started
// may end. A slow package runs a part of its tests in each turn. If some have had no turn, it is reported as NOT TESTED
// with their number, which is no failure. A turn fails with its stacks if it takes ten times as long as the package's
// first run, and at least a minute, or 15 minutes during that run.
//
// Tests run at their default size. A changed test that is skipped there runs as an extended one; if it is still
// skipped, or needs a build tag other than integration, it is reported as NOT TESTED. Tests that have failed do not run
// again. Arguments limit the run to those folders and the ones below them.
package main
