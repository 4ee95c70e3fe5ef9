// Package relay puts a network's delay, in real time, in front of a server that listens on a Unix socket.
package relay
