// Package memnet is a consensus.Network in memory, for tests. Its links can be slow, narrow, or cut in one direction or
// both, and it works in a testing/synctest bubble.
package memnet
