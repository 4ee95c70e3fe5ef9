// Command mutation plants random one-line bugs in packages, and lists those that no test finds:
//
//	go run ./test/repo/mutation -seed 7 -bugs 10 -then ./core/broker ./core/sublist ./core/delivery
//
// A bug negates a condition, drops one side of && or ||, moves the boundary of a comparison, drops a small constant
// from a sum, inverts a returned true or false, or removes a statement. Every possible bug of a package is equally
// likely, and the same seed and sources give the same bugs.
//
// The package's own tests run first, at their default size. Only a bug that survives them meets the tests of the
// packages that -then names, in their order. A bug under which the tests hang counts as found, and is listed. A bug
// that does not compile is listed and not counted. The command fails if the share of found bugs is below -floor.
//
// -then-conformance runs a storage driver's conformance suite on its database server, as the gate does:
//
//	go run ./test/repo/mutation -then ./storage-drivers/sql/sqlite -then-conformance ./storage-drivers/sql/postgres \
//		-then-conformance ./storage-drivers/sql/mysql ./storage-drivers/sql/internal/rowstore
//
// A survivor shows a gap in the tests, or is a change that no caller can observe, such as the loss of an optimization.
// Close a gap with a test of the behaviour that the bug breaks.
//
// # Design
//
//   - Compiling costs more than testing. So all bugs of a package are in one build, each behind a switch that an
//     environment variable turns on. The changed files are an overlay, and the checkout is not touched.
//   - A first run with all switches off must pass. It records which switches the tests reach, and the tests do not run
//     for any other bug.
//   - One test program runs at a time. On Linux it gets 4 GiB, because a bug may allocate without end.
package main
