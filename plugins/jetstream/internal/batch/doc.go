// Package batch implements the two ways to publish a batch of messages to a stream.
//
// An atomic batch is marked by headers. Its messages are staged in memory and stored all together or not at all. A fast
// batch is marked by reply subjects. Its messages are stored as they arrive and acknowledged in groups.
package batch
