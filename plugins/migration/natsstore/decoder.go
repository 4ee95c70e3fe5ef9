package natsstore

import "encoding/binary"

// decoder reads the fields of a file. After a failure all of them are zero.
type decoder struct {
	data   []byte
	at     int // offset of the next field, or of the one that failed
	failed bool
}

func (d *decoder) rest() []byte {
	if d.failed {
		return nil
	}
	return d.data[d.at:]
}

func (d *decoder) advance(size int) {
	if size <= 0 {
		d.failed = true
		return
	}
	d.at += size
}

func (d *decoder) uvarint() uint64 {
	v, size := binary.Uvarint(d.rest())
	d.advance(size)
	return v
}

func (d *decoder) varint() int64 {
	v, size := binary.Varint(d.rest())
	d.advance(size)
	return v
}

// bytes returns the next size bytes, or nil.
func (d *decoder) bytes(size uint64) []byte {
	rest := d.rest()
	if size > uint64(len(rest)) {
		d.failed = true
		return nil
	}
	d.at += int(size)
	return rest[:size]
}

// fixed reads a little-endian number of up to 8 bytes.
func (d *decoder) fixed(size uint64) uint64 {
	var b [8]byte
	copy(b[:], d.bytes(size))
	return binary.LittleEndian.Uint64(b[:])
}
