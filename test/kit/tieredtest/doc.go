// Package tieredtest prepares tiered stores for tests of a server.
package tieredtest
