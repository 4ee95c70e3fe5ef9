package natsstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"
)

// maxBlockSize bounds a block, in bytes. nats-server fills blocks to 8 MiB, and a larger message gets its own.
const maxBlockSize = 256 << 20

// compressedPrefix begins a compressed block. The uncompressed size follows, then S2 frames, and then the last
// record's checksum.
const compressedPrefix = "cmp\x01"

// blockFile is one N.blk file.
type blockFile struct {
	number uint64
	path   string
	size   int64
}

// findBlocks lists the stream's blocks in order, and returns their folder. Like nats-server, it completes a purge that
// was interrupted after its new block was in place.
func (s *Stream) findBlocks() (dir string, err error) {
	for _, name := range []string{purgedDir, messagesDir} {
		dir = filepath.Join(s.Dir, name)
		entries, err := readDir(dir)
		if err != nil {
			return "", err
		}
		for _, entry := range entries {
			digits, isBlock := strings.CutSuffix(entry.Name(), ".blk")
			number, err := strconv.ParseUint(digits, 10, 32)
			if !isBlock || err != nil || s.abandoned(name, number) {
				continue
			}
			path := filepath.Join(dir, entry.Name())
			info, err := os.Stat(path)
			if err != nil {
				return "", err
			}
			s.blocks = append(s.blocks, blockFile{number, path, info.Size()})
		}
		if len(s.blocks) > 0 {
			break
		}
	}
	slices.SortFunc(s.blocks, func(a, b blockFile) int { return cmp.Compare(a.number, b.number) })
	return dir, nil
}

// abandoned reports whether an interrupted purge has moved a block's key away. The block holds only a tombstone.
func (s *Stream) abandoned(folder string, number uint64) bool {
	if folder != messagesDir || s.key == nil {
		return false
	}
	_, err := os.Stat(filepath.Join(s.Dir, purgedDir, fmt.Sprintf("%d.key", number)))
	return err == nil
}

func (s *Stream) blockChecksum(b blockFile) hash.Hash64 {
	return newChecksum(fmt.Sprintf("%s-%d", s.Name, b.number))
}

// blockReader decodes blocks into memory that it reuses.
type blockReader struct {
	stream     *Stream
	raw, plain bytes.Buffer
	frames     *s2.Reader
}

// read returns the records of a block, decrypted and decompressed. They are valid until the next call. With a *Damage,
// it returns what precedes that.
func (r *blockReader) read(b blockFile) ([]byte, error) {
	if b.size > maxBlockSize {
		return nil, damaged(b.path, 0, "%d bytes are too many for a block", b.size)
	}
	f, err := os.Open(b.path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r.raw.Reset()
	r.raw.Grow(int(b.size) + bytes.MinRead)
	if _, err := r.raw.ReadFrom(io.LimitReader(f, b.size)); err != nil {
		return nil, err
	}
	data := r.raw.Bytes()
	if len(data) == 0 {
		return nil, nil
	}
	if err := r.decrypt(b, data); err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(data, []byte(compressedPrefix)) || r.startsWithRecord(b, data) {
		return data, nil
	}
	return r.decompress(b, data)
}

// startsWithRecord finds a record whose length happens to spell compressedPrefix, or a block that is not encrypted.
func (r *blockReader) startsWithRecord(b blockFile, data []byte) bool {
	_, err := parseVerified(data, r.stream.blockChecksum(b))
	return err == nil
}

func (r *blockReader) decrypt(b blockFile, data []byte) error {
	s, path := r.stream, strings.TrimSuffix(b.path, ".blk")+".key"
	file, found, err := readOptional(path, maxKeySize)
	switch {
	case err != nil:
		return err
	case !found && s.key != nil && !bytes.HasPrefix(data, []byte(compressedPrefix)) && !r.startsWithRecord(b, data):
		return damaged(b.path, 0, "the block is encrypted, and %s is missing", filepath.Base(path))
	case !found: // it was written before encryption was turned on
		return nil
	}
	key, err := unwrapKey(s.masters, s.Account, fmt.Sprintf("%s:%d", s.Name, b.number), file)
	if err != nil {
		return damaged(path, 0, "%v", err)
	}
	key.decryptBlock(data)
	return nil
}

func (r *blockReader) decompress(b blockFile, data []byte) ([]byte, error) {
	size, n := binary.Uvarint(data[len(compressedPrefix):])
	start, end := len(compressedPrefix)+n, len(data)-checksumSize
	if n <= 0 || size > maxBlockSize || start > end {
		return nil, damaged(b.path, 0, "the compression header is invalid")
	}
	if r.frames == nil {
		r.frames = s2.NewReader(nil)
	}
	frames := bytes.NewReader(data[start:end])
	r.frames.Reset(frames)
	r.plain.Reset()
	// nats-server 2.10 erases a message of a compressed block at its uncompressed offset, which may append garbage to
	// the file. So the checksum is taken from where the frames of the stated size end, if there is such a place.
	_, err := r.plain.ReadFrom(io.LimitReader(r.frames, int64(size)-checksumSize))
	stated, statedEnd := r.plain.Len(), end-frames.Len()
	if err == nil {
		_, err = r.plain.ReadFrom(io.LimitReader(r.frames, maxBlockSize))
	}
	if err != nil && (uint64(stated)+checksumSize != size || r.plain.Len() != stated) {
		return r.plain.Bytes(), damaged(b.path, r.plain.Len(), "cannot decompress: %v", err)
	} else if err != nil {
		end = statedEnd
	}
	r.plain.Write(data[end : end+checksumSize])
	return r.plain.Bytes(), nil
}

// badRange is a part of a block that holds no intact record.
type badRange struct {
	from, to int
	cause    error // why there is no record at from
}

// walkBlock calls visit for each intact record until that returns false, and returns the parts between them.
func walkBlock(block []byte, sum hash.Hash64, visit func(r *Record, offset int) bool) (bad []badRange) {
	var r Record
	for at := 0; at < len(block); {
		var err error
		if r, err = parseVerified(block[at:], sum); err != nil {
			next := nextValid(block, at+1, sum)
			bad, at = append(bad, badRange{at, next, err}), next
			continue
		}
		if !visit(&r, at) {
			break
		}
		at += r.Size
	}
	return bad
}
