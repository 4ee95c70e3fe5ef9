// Package metalog encodes a stream's metadata log, which holds the state that cannot be rebuilt from the messages:
// message IDs, TTL deadlines, source offsets, and the sequence and time of the last message. In a store, the log is
// labelled "index".
//
// A record holds the changes of one write batch as a list of entries. An entry is one byte for its [Kind], followed by
// varints and length-prefixed strings.
package metalog
