// Package ballast makes the garbage collector run less often in tests.
//
// Most tests allocate much and keep little, so the collector would run after every 4 MB. A ballast adds a fixed amount
// to its goal. A higher GOGC would also multiply the memory of the tests that keep much.
package ballast
