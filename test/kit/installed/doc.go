// Package installed finds the programs that tests need besides Go.
//
// A test that lacks one says NOT TESTED. The units of the full run print those lines.
package installed
