// Package header reads and writes NATS header blocks.
//
// A block is a version line with an optional status, any number of fields, and an empty line. Each line ends with
// CRLF:
//
//	NATS/1.0 409 Batch Completed
//	Nats-Pending-Messages: 3
//
// The server passes on whatever clients send as a block, so every function accepts malformed input. Only CRLF ends a
// line, and the first line is never a field. [Valid] is the strict check.
//
// Reading allocates nothing and returns slices of the block. Writing appends to a buffer that the caller owns.
package header
