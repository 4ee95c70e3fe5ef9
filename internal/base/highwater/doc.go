// Package highwater keeps a recent high-water mark of each stream outside the stream's store, so that a store which
// comes back with older data is recognized.
//
// A mark is sampled from committed state, so it only rises, and the highest one is right wherever it comes from.
// So servers exchange marks without consensus. A missing or damaged mark only weakens the check, and never stops work.
//
// The file and the messages between servers have one line per mark: the CRC-32 of the rest, the stream's ID,
// the sequence, the time, and the word "drained" if the stream was empty. The first two are hexadecimal. In the file
// the last line of a stream counts, and the sequence 0 removes its mark.
package highwater
