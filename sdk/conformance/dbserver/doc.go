// Package dbserver starts database servers, and PgBouncer, for tests: private ones, in a directory of their own, that
// listen on a socket in it and end with the test. What it needs is that the server's programs are installed; tests that
// find none are skipped, and say so.
//
// A test may be pointed at a server that runs elsewhere by an environment variable. It cannot be killed, so tests
// that want that are skipped.
package dbserver
