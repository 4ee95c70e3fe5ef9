package peerproto

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/s2"
)

// The S2 framing format. The library's stream reader pulls from an io.Reader and keeps a block of memory for each
// connection, so chunks are framed here and only blocks are left to the library.
const (
	// StreamHeader begins a compressed stream. It may be repeated between chunks.
	StreamHeader = "\xff\x06\x00\x00S2sTwO"
	snappyHeader = "\xff\x06\x00\x00sNaPpY"

	chunkCompressed   = 0x00
	chunkUncompressed = 0x01
	chunkSkippable    = 0x80 // and above
	chunkStreamHeader = 0xff

	chunkHeaderSize = 4
	checksumSize    = 4
	maxBlockSize    = 4 << 20
	// minCompressed is the block size in bytes below which compression is not tried.
	minCompressed = 64
)

// ErrCorrupt reports a damaged compressed stream.
var ErrCorrupt = errors.New("corrupt compressed data")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 {
	return bits.RotateLeft32(crc32.Checksum(b, castagnoli), -15) + 0xa282ead8
}

// ChunkBound returns the capacity that AppendChunk needs for a block of n bytes.
func ChunkBound(n int) int { return chunkHeaderSize + checksumSize + s2.MaxEncodedLen(n) }

// minBest is the smallest block that gets the level Best. That encoder clears megabytes of tables for each block, so on
// small ones it would raise the round-trip time by which the automatic mode has chosen it.
const minBest = 16 << 10

// AppendChunk appends block, of at most 4 MiB, as one chunk at the given level.
func AppendChunk(dst, block []byte, level Mode) []byte {
	const head = chunkHeaderSize + checksumSize
	at := len(dst)
	dst = slices.Grow(dst, ChunkBound(len(block)))
	room := dst[at+head : cap(dst)]
	data, kind := block, uint32(chunkCompressed)
	switch {
	case len(block) < minCompressed:
	case level == Fast:
		//lint:ignore SA1019 the protocol of routes and leaf nodes requires S2
		data = s2.Encode(room, block)
	case level == Better, level == Best && len(block) < minBest:
		//lint:ignore SA1019 the protocol of routes and leaf nodes requires S2
		data = s2.EncodeBetter(room, block)
	case level == Best:
		//lint:ignore SA1019 the protocol of routes and leaf nodes requires S2
		data = s2.EncodeBest(room, block)
	}
	if len(data) >= len(block) {
		data, kind = room[:copy(room, block)], chunkUncompressed
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(data)+checksumSize)<<8|kind)
	dst = binary.LittleEndian.AppendUint32(dst, checksum(block))
	return dst[:len(dst)+len(data)]
}

// ChunkSize returns the length of the chunk at the start of b, or of a chunk header if b is shorter than that.
func ChunkSize(b []byte) int {
	if len(b) < chunkHeaderSize {
		return chunkHeaderSize
	}
	return chunkHeaderSize + int(binary.LittleEndian.Uint32(b)>>8)
}

// DecodeChunk returns the content of one complete chunk. The result is part of chunk, or is in the memory that alloc
// returned, which must have the requested capacity.
func DecodeChunk(chunk []byte, alloc func(size int) []byte) ([]byte, error) {
	switch kind := chunk[0]; {
	case kind == chunkStreamHeader && string(chunk) != StreamHeader && string(chunk) != snappyHeader:
		return nil, fmt.Errorf("%w: unknown stream header", ErrCorrupt)
	case kind >= chunkSkippable:
		return nil, nil
	case kind > chunkUncompressed || len(chunk) < chunkHeaderSize+checksumSize:
		return nil, fmt.Errorf("%w: chunk of type %#02x and %d bytes", ErrCorrupt, kind, len(chunk))
	}
	block := chunk[chunkHeaderSize+checksumSize:]
	if chunk[0] == chunkCompressed {
		size, err := s2.DecodedLen(block)
		if err != nil || size > maxBlockSize {
			return nil, fmt.Errorf("%w: invalid block size", ErrCorrupt)
		}
		if block, err = s2.Decode(alloc(size), block); err != nil {
			return nil, fmt.Errorf("%w: %v", ErrCorrupt, err)
		}
	}
	if checksum(block) != binary.LittleEndian.Uint32(chunk[chunkHeaderSize:]) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrCorrupt)
	}
	return block, nil
}
