// Package timeline relates a stream's timestamps to its stream time.
//
// Stream time follows elapsed time, and measures every duration of a stream and its consumers. Timestamps follow wall
// time, but never fall. Both are equal until the wall time jumps. Each jump between two messages then starts a segment,
// so that the stream time of any message follows from its timestamp, on every replica, and messages store nothing more.
//
// While the wall time is behind the last timestamp, timestamps advance at a fraction of the elapsed time. So the wall
// time catches up, and they still tell the ages of their messages.
package timeline
