// Package virtual runs the daemon inside the test process on a virtual clock, for tests of expiry, pings and ack
// waits. The server has the same flags, signals and log as one from package test/kit/server.
//
// Time stands still until the test calls Elapse on the clock. The server has no working directory of its own, so paths
// in its configuration must be absolute. It has the auth drivers except ldap, and the file and memory stores, but no
// SQL stores and no plugin runtimes, which would slow down the linking of every test that uses it.
package virtual
