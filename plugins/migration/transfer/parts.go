package transfer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
)

// PartOverhead is the size of a part's head: the CRC-32C and the size of the whole batch, and the part's offset in it.
// A batch is sent in parts because one message may fill max_payload by itself.
const PartOverhead = 12

// Parts cuts an encoded batch into request bodies of at most size bytes. Each is valid until the next.
func Parts(batch []byte, size int, buffer *[]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		sum := crc(0, batch)
		for offset := 0; offset < len(batch); {
			end := min(len(batch), offset+max(size-PartOverhead, 1))
			part := binary.BigEndian.AppendUint32((*buffer)[:0], sum)
			part = binary.BigEndian.AppendUint32(part, uint32(len(batch)))
			part = binary.BigEndian.AppendUint32(part, uint32(offset))
			*buffer = append(part, batch[offset:end]...)
			if !yield(*buffer) {
				return
			}
			offset = end
		}
	}
}

// ErrPartLost means that a part does not continue the earlier ones. The batch has to be sent again.
var ErrPartLost = errors.New("a part of the batch was lost or changed")

// Assembler joins the parts of one batch at a time. The zero value is ready.
type Assembler struct{ data []byte }

// Add takes a part, and returns the batch once it is complete. It refuses one of more than limit bytes.
func (a *Assembler) Add(part []byte, limit int) (batch []byte, err error) {
	if len(part) < PartOverhead {
		return nil, errTruncated
	}
	sum, size := binary.BigEndian.Uint32(part), int64(binary.BigEndian.Uint32(part[4:]))
	offset, earlier := int64(binary.BigEndian.Uint32(part[8:])), a.data
	a.data = nil
	switch {
	case size > int64(limit):
		return nil, fmt.Errorf("the batch has %d bytes, more than the %d that max_payload allows", size, limit)
	case offset == 0:
		batch = part[PartOverhead:len(part):len(part)]
	case offset == int64(len(earlier)):
		batch = append(earlier, part[PartOverhead:]...)
	default:
		return nil, ErrPartLost
	}
	if int64(len(batch)) < size {
		a.data = batch
		return nil, nil
	}
	if int64(len(batch)) > size || crc(0, batch) != sum {
		return nil, ErrPartLost
	}
	return batch, nil
}
