// Command embedded runs a server with JetStream inside a Go program and talks to it without a socket.
package main
