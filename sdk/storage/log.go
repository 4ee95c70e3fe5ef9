package storage

import "encoding/hex"

// LogID identifies a log within a store. It is opaque to the driver.
type LogID [16]byte

// String returns the ID in hexadecimal digits.
func (id LogID) String() string { return hex.EncodeToString(id[:]) }

// Next returns the smallest ID above id, to continue a listing. After the largest ID it returns zero.
func (id LogID) Next() LogID {
	for i := len(id) - 1; i >= 0; i-- {
		id[i]++
		if id[i] != 0 {
			break
		}
	}
	return id
}

// LogInfo is a log as [Store.Logs] lists it.
type LogInfo struct {
	ID    LogID
	Label string // for operators who inspect the store; not unique
	LogState
}

// LogState summarizes a log. Sequences between First and Last may be absent.
type LogState struct {
	First  uint64 // sequence of the first record; Last+1 if there is none
	Last   uint64 // the highest sequence ever used, 0 if none
	Count  uint64 // records, damaged ones included
	Bytes  uint64 // of all records, see Record.Size; damaged ones as far as known
	Cut    *Cut   // a lost tail, until an Accept operation clears it
	Damage []Range
}

// Cut describes the tail of a log that was found to be lost when the store was opened.
type Cut struct {
	After uint64 // the last sequence before the loss
	Bytes uint64 // lost in the files of the store; 0 if unknown
	// Acknowledged means that the loss may include records that were reported done. Otherwise the tail is only the
	// remains of an incomplete batch, which is normal after a crash.
	Acknowledged bool
}

// Range is a range of sequences, both ends included.
type Range struct{ First, Last uint64 }

// Contains reports whether seq is in the range.
func (r Range) Contains(seq uint64) bool { return r.First <= seq && seq <= r.Last }
