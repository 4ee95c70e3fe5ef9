// Package transfer defines the requests with which `trellis migrate` fills a stream of a running server.
//
// A stream that is created with the key metakey.Origin is a closed copy. It has its final configuration, but does not
// listen on its subjects, runs no mirror, source, schedule or consumer, and removes nothing by itself. Only such a
// stream takes messages with their own sequences and times, and consumers with a position. [Open] ends that state for
// good, so the requests give no power over a stream that is in use.
//
// The requests go to $JS.API.STREAM.RESTORE.<stream>.<operation>, and need the publish permission for that subject.
// The stream's leader executes them as ordinary changes, which are replicated like any others. Each may be repeated.
package transfer
