// Package seqset is a set of sequences, stored as ranges.
package seqset
