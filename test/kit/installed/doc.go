// Package installed finds the programs that tests need besides Go.
//
// A test that lacks one says NOT TESTED. By those words .ci/run knows which tests to run again with its tools.
package installed
