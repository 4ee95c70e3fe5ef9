// Package simkit has the parts that the simulations of replication share: seeds, a journal, and stores that take
// virtual time.
package simkit
