package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/trellismq/trellis/sdk/storage"
)

// Page is the size to which the file header and synced data are padded.
const Page = 4096

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	fileMagic  = []byte("TRSEGMT1")
	zeros      [Page]byte
)

// The layout of a file's header, which takes the first page: the magic, then these fields.
const (
	atStore      = 8  // 16 bytes
	atLog        = 24 // 16 bytes
	atFile       = 40 // u64
	atGeneration = 48 // u64, the generation
	atHeadSum    = 56 // u32, CRC-32C of the preceding bytes
	headSize     = 60
)

// Head is the header of a file. Life is the file's generation: a random ID that changes whenever the file is reused.
type Head struct {
	Store [16]byte
	Log   storage.LogID
	File  uint64
	Life  uint64
}

// Salt returns the value that is mixed into the checksums of this generation of the file.
func (h *Head) Salt() uint32 { return uint32(h.Life) ^ uint32(h.Life>>32) }

func (h *Head) page() []byte {
	page := make([]byte, Page)
	copy(page, fileMagic)
	copy(page[atStore:], h.Store[:])
	copy(page[atLog:], h.Log[:])
	binary.LittleEndian.PutUint64(page[atFile:], h.File)
	binary.LittleEndian.PutUint64(page[atGeneration:], h.Life)
	binary.LittleEndian.PutUint32(page[atHeadSum:], crc32.Checksum(page[:atHeadSum], castagnoli))
	return page
}

// ErrDamaged means that a segment file is missing or invalid.
var ErrDamaged = errors.New("damaged segment file")

// parseHead reads the header of a file.
func parseHead(b []byte) (h Head, err error) {
	switch {
	case len(b) < headSize:
		return h, fmt.Errorf("%w: its header is cut off", ErrDamaged)
	case !bytes.Equal(b[:len(fileMagic)], fileMagic):
		return h, fmt.Errorf("%w: it begins with %q", ErrDamaged, b[:len(fileMagic)])
	case binary.LittleEndian.Uint32(b[atHeadSum:]) != crc32.Checksum(b[:atHeadSum], castagnoli):
		return h, fmt.Errorf("%w: checksum of its header", ErrDamaged)
	}
	copy(h.Store[:], b[atStore:])
	copy(h.Log[:], b[atLog:])
	h.File = binary.LittleEndian.Uint64(b[atFile:])
	h.Life = binary.LittleEndian.Uint64(b[atGeneration:])
	return h, nil
}

// mismatch returns how a header differs from the expected one, or nil.
func (h *Head) mismatch(want *Head) error {
	switch {
	case h.Store != want.Store:
		return fmt.Errorf("%w: it belongs to another store", ErrDamaged)
	case h.File != want.File:
		return fmt.Errorf("%w: it belongs under another file name", ErrDamaged)
	case *h != *want:
		return fmt.Errorf("%w: it is an older or newer copy", ErrDamaged)
	}
	return nil
}
