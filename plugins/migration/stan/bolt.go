package stan

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
)

// The layout of a bbolt database, version 2, as little-endian machines write it.
const (
	boltMagic       = 0xED0CDAED
	boltVersion     = 2
	boltHeaderSize  = 16 // of a page: ID, flags, count of elements, count of overflow pages
	boltElementSize = 16
	boltMetaSize    = 56 // up to the checksum
	boltBucketSize  = 16 // root page and sequence
	boltBranch      = 1
	boltLeaf        = 2
	boltMinPageSize = 512
	boltMaxPageSize = 1 << 16
	boltMaxDepth    = 64
)

var little = binary.LittleEndian

// boltFile reads a bbolt database. Unlike that library it takes no lock, and reports damage instead of panicking.
type boltFile struct {
	file     io.ReaderAt
	size     uint64
	pageSize uint64
	root     uint64 // the page of the bucket that lists the others
}

// boltVisitor gets a key, its value and the value's offset in the file.
type boltVisitor func(key, value []byte, offset uint64) error

// openBolt finds the latest transaction. Pages 0 and 1 hold one each, and a crash may have torn either.
func openBolt(file io.ReaderAt, size int64) (*boltFile, error) {
	b := &boltFile{file: file, size: uint64(size)}
	var latest uint64
	for offset := uint64(0); offset <= boltMaxPageSize; offset = max(2*offset, boltMinPageSize) {
		meta, err := b.readAt(offset+boltHeaderSize, boltMetaSize+8)
		if err != nil {
			break
		}
		sum := fnv.New64a()
		sum.Write(meta[:boltMetaSize])
		pageSize, transaction := uint64(little.Uint32(meta[8:])), little.Uint64(meta[48:])
		if little.Uint32(meta) == boltMagic && little.Uint32(meta[4:]) == boltVersion &&
			little.Uint64(meta[boltMetaSize:]) == sum.Sum64() && pageSize >= boltMinPageSize &&
			(offset == 0 || offset == pageSize) && transaction >= latest {
			b.pageSize, b.root, latest = pageSize, little.Uint64(meta[16:]), transaction
		}
	}
	if b.pageSize == 0 {
		return nil, errors.New("offset 0: not a bbolt database")
	}
	return b, nil
}

func (b *boltFile) readAt(offset, size uint64) ([]byte, error) {
	if offset > b.size || size > b.size-offset {
		return nil, fmt.Errorf("offset %d: %w", offset, io.ErrUnexpectedEOF)
	}
	data := make([]byte, size)
	if n, err := b.file.ReadAt(data, int64(offset)); n < len(data) {
		return nil, fmt.Errorf("offset %d: %w", offset, err)
	}
	return data, nil
}

// each visits the entries of a top-level bucket in the order of their keys.
func (b *boltFile) each(bucket string, visit boltVisitor) error {
	w, found := boltWalk{b, make(map[uint64]bool)}, false
	err := w.page(b.root, 0, func(key, value []byte, offset uint64) error {
		if !bytes.Equal(key, []byte(bucket)) || len(value) < boltBucketSize {
			return nil
		}
		found = true
		if root := little.Uint64(value); root != 0 {
			return w.page(root, 0, visit)
		}
		return w.elements(value[boltBucketSize:], offset+boltBucketSize, 0, visit) // a small bucket is stored inline
	})
	if err == nil && !found {
		return fmt.Errorf("the bucket %q is missing", bucket)
	}
	return err
}

// boltWalk is one traversal of a B+tree.
type boltWalk struct {
	*boltFile
	seen map[uint64]bool // pages
}

func (w boltWalk) page(id uint64, depth int, visit boltVisitor) error {
	if id > w.size/w.pageSize {
		return fmt.Errorf("page %d: %w", id, io.ErrUnexpectedEOF)
	}
	offset := id * w.pageSize
	page, err := w.readAt(offset, w.pageSize)
	if err != nil {
		return err
	}
	if little.Uint64(page) != id || w.seen[id] || depth > boltMaxDepth {
		return invalidPage(offset)
	}
	w.seen[id] = true
	if overflow := uint64(little.Uint32(page[12:])); overflow > 0 {
		page, err = w.readUsed(offset, page, (overflow+1)*w.pageSize)
		if err != nil {
			return err
		}
	}
	return w.elements(page, offset, depth, visit)
}

// readUsed reads a page that states a size beyond its first part. It ends with the last element, so that a damaged size
// costs no memory.
func (w boltWalk) readUsed(offset uint64, first []byte, size uint64) ([]byte, error) {
	end := boltHeaderSize + uint64(little.Uint16(first[10:]))*boltElementSize
	if size > w.size-offset || end > size {
		return nil, invalidPage(offset)
	}
	table, err := w.readAt(offset, end)
	if err != nil || little.Uint16(first[8:]) != boltLeaf {
		return table, err
	}
	used := end
	for at := uint64(boltHeaderSize); at < end; at += boltElementSize {
		_, _, next := leafElement(table, at)
		used = max(used, next)
	}
	if used > size {
		return nil, invalidPage(offset)
	}
	return w.readAt(offset, used)
}

// leafElement returns where in a page the key and the value of an element begin, and where the value ends.
func leafElement(page []byte, at uint64) (key, value, end uint64) {
	element := page[at:]
	key = at + uint64(little.Uint32(element[4:]))
	value = key + uint64(little.Uint32(element[8:]))
	return key, value, value + uint64(little.Uint32(element[12:]))
}

func (w boltWalk) elements(page []byte, offset uint64, depth int, visit boltVisitor) error {
	if len(page) < boltHeaderSize {
		return invalidPage(offset)
	}
	kind, end := little.Uint16(page[8:]), boltHeaderSize+int(little.Uint16(page[10:]))*boltElementSize
	if kind != boltBranch && kind != boltLeaf || end > len(page) {
		return invalidPage(offset)
	}
	for at := boltHeaderSize; at < end; at += boltElementSize {
		element := page[at:]
		if kind == boltBranch {
			if err := w.page(little.Uint64(element[8:]), depth+1, visit); err != nil {
				return err
			}
			continue
		}
		key, value, next := leafElement(page, uint64(at))
		if next > uint64(len(page)) {
			return invalidPage(offset)
		}
		if err := visit(page[key:value], page[value:next], offset+value); err != nil {
			return err
		}
	}
	return nil
}

func invalidPage(offset uint64) error { return fmt.Errorf("offset %d: invalid page", offset) }
