package setaside

// RestoredStore is the store under which the catalogue lists each [RestoreNote]. Earlier releases ignore it, because of
// its prefix.
const RestoredStore = StorePrefix + "(restored)"

// restoredLogNumber is the number of no log in a store.
const restoredLogNumber = 0xf0

// RestoreNote returns the ID of the catalogue entry which says that a backup has replaced the copy of a stream.
func RestoreNote(stream [15]byte) [16]byte { return [16]byte(append(stream[:], restoredLogNumber)) }
