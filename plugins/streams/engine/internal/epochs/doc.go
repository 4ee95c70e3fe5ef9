// Package epochs records which writer has assigned which sequences of a stream.
//
// A writer is one leadership, or one loading of a stream that is not replicated. It assigns each sequence once, and
// continues one history. So two copies that have a sequence from the same writer share their history up to it, even if
// they have removed those messages since.
package epochs
