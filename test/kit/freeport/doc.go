// Package freeport reserves TCP ports on the loopback interface for tests that must know a port before a server
// listens on it, or that stop a server and start it again on the same port.
//
// On Linux a reserved port stays bound, without listening, until the test ends. The kernel then gives it neither to
// another listener on port 0 nor to an outgoing connection, while a server that asks for it by number can listen on
// it. Connections are refused while no server listens. On other systems the port is only known to have been free.
package freeport
