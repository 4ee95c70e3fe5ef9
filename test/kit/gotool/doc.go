// Package gotool runs the go command from tests.
//
// go test caches a result until the test binary changes, or a file that the test itself has opened. It does not see
// what a child process reads, so a test that builds a program would still pass from the cache after that program broke.
// [Command] makes the result depend on the whole module. [Program.Build] makes it depend only on what that program is
// built from, and also saves repeated links.
// go test tracks no files outside the module of a test, so run the nested modules with -count=1.
package gotool
