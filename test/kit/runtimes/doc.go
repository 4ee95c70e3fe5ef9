// Package runtimes runs the drivers of a package under test elsewhere than compiled in, so that
// the same tests can be made of them there.
package runtimes
