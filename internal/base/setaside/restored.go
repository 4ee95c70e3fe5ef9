package setaside

// The catalogue lists each [RestoreNote] under one of these stores. Earlier releases ignore them, because of their
// prefix.
const (
	// RestoredStore is for a stream that the server had lost.
	RestoredStore = StorePrefix + "(restored)"
	// RewoundStore is for a stream that the server still had, and that the operator has taken back to an earlier state.
	RewoundStore = StorePrefix + "(rewound)"
)

// restoredLogNumber is the number of no log in a store.
const restoredLogNumber = 0xf0

// RestoreNote returns the ID of the catalogue entry which says that a backup has replaced the copy of a stream.
func RestoreNote(stream [15]byte) [16]byte { return [16]byte(append(stream[:], restoredLogNumber)) }
