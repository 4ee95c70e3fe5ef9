package journal

import (
	"encoding/binary"
	"hash/crc32"
)

// HeaderSize is the number of bytes that a group needs in front of its frames.
const HeaderSize = 64

// Page is the size to which groups and file headers are padded.
const Page = 4096

const groupMagic = 0x50524754 // "TGRP"

// The layout of a group's header.
const (
	atHeaderSum = 0  // u32, CRC-32C of the rest of the header
	atBodySum   = 4  // u32, CRC-32C of the body
	atMagic     = 8  // u32
	atKind      = 12 // u32
	atEpoch     = 16 // u64
	atNumber    = 24 // u64
	atDurable   = 32 // u64, number of the last group known durable
	atFirst     = 40 // u64, number of the first batch; in a file switch, ID of the next file
	atLength    = 48 // u32, bytes of the body
	atBatches   = 52 // u32
	atPrevious  = 56 // u32, checksum of the previous header
	atPages     = 60 // u32, durable length of the file in pages
)

// The kinds of groups.
const (
	kindFrames = 1 // the body is frames
	kindSwitch = 2 // the last group of its file; it has no body and names the next file
	kindMark   = 3 // not part of the chain: it only records what is durable, and the next group overwrites it
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header is the header of a group.
type header struct {
	kind     uint32
	epoch    uint64
	number   uint64
	durable  uint64
	first    uint64
	length   uint32
	batches  uint32
	previous uint32
	pages    uint32
	bodySum  uint32
	sum      uint32 // of the header itself
}

// put encodes the header into b and returns its checksum.
func (h *header) put(b []byte) uint32 {
	clear(b[:HeaderSize])
	binary.LittleEndian.PutUint32(b[atBodySum:], h.bodySum)
	binary.LittleEndian.PutUint32(b[atMagic:], groupMagic)
	binary.LittleEndian.PutUint32(b[atKind:], h.kind)
	binary.LittleEndian.PutUint64(b[atEpoch:], h.epoch)
	binary.LittleEndian.PutUint64(b[atNumber:], h.number)
	binary.LittleEndian.PutUint64(b[atDurable:], h.durable)
	binary.LittleEndian.PutUint64(b[atFirst:], h.first)
	binary.LittleEndian.PutUint32(b[atLength:], h.length)
	binary.LittleEndian.PutUint32(b[atBatches:], h.batches)
	binary.LittleEndian.PutUint32(b[atPrevious:], h.previous)
	binary.LittleEndian.PutUint32(b[atPages:], h.pages)
	sum := crc32.Checksum(b[atBodySum:HeaderSize], castagnoli)
	binary.LittleEndian.PutUint32(b[atHeaderSum:], sum)
	return sum
}

// parseHeader decodes a header, and reports whether it is valid.
func parseHeader(b []byte) (h header, ok bool) {
	if len(b) < HeaderSize || binary.LittleEndian.Uint32(b[atMagic:]) != groupMagic {
		return h, false
	}
	h = header{
		kind:     binary.LittleEndian.Uint32(b[atKind:]),
		epoch:    binary.LittleEndian.Uint64(b[atEpoch:]),
		number:   binary.LittleEndian.Uint64(b[atNumber:]),
		durable:  binary.LittleEndian.Uint64(b[atDurable:]),
		first:    binary.LittleEndian.Uint64(b[atFirst:]),
		length:   binary.LittleEndian.Uint32(b[atLength:]),
		batches:  binary.LittleEndian.Uint32(b[atBatches:]),
		previous: binary.LittleEndian.Uint32(b[atPrevious:]),
		pages:    binary.LittleEndian.Uint32(b[atPages:]),
		bodySum:  binary.LittleEndian.Uint32(b[atBodySum:]),
		sum:      binary.LittleEndian.Uint32(b[atHeaderSum:]),
	}
	return h, h.sum == crc32.Checksum(b[atBodySum:HeaderSize], castagnoli)
}

// follows reports whether a group with this header continues the chain at a position.
func (h *header) follows(p Position) bool {
	return h.epoch == p.Epoch && h.number == p.Number && h.previous == p.Previous && h.kind != kindMark
}

// padded returns the size on disk of a group whose body has length bytes.
func padded(length int) int64 {
	return (int64(HeaderSize+length) + Page - 1) / Page * Page
}
