// Package hostnet is the network as one machine sees it. Servers and commands open their listeners and connections
// through it, so that a test can put them on an in-memory network.
package hostnet
