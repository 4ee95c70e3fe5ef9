// Package dbserver starts private database servers, and PgBouncer, for tests. Each server has its own directory,
// listens on a socket in it, and stops when the test ends. The server's programs must be installed; otherwise the test
// is skipped with a message.
//
// An environment variable can point tests at an external server instead. That server cannot be killed, so tests that
// need to kill it are skipped.
package dbserver
