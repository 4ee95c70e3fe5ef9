// Package highwater keeps a recent high-water mark of each stream outside the stream's store, so that a store which
// comes back with older data is recognized.
//
// A mark is sampled from committed state, so it only rises, and the highest one is right wherever it comes from.
// So servers exchange marks without consensus. A missing or damaged mark only weakens the check, and never stops work.
//
// A server writes the marks that have changed every 2 seconds, when a stream stops because of its store, and at a
// shutdown. In a cluster it also sends them to all other servers. The next message replaces the mark of an empty stream
// at once. An only copy sends that replacement before it acknowledges the message, but does not wait for it to be saved
// or to arrive. A server that has a stream's only copy, or lacks its replica, asks the others for the mark before it
// serves the stream.
//
// The file and the messages between servers have one line per mark: the CRC-32 of the rest, the stream's ID,
// the sequence, the time, and the word "drained" if the stream was empty. The first two are hexadecimal. In the file
// the last line of a stream counts, and the sequence 0 removes its mark.
package highwater
