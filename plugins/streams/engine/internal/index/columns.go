package index

// Size is the size of a message's record in bytes, with a flag for the presence of a header.
type Size uint32

const headerFlag Size = 1 << 31

// NewSize returns the size of a record.
func NewSize(bytes int, hasHeader bool) Size {
	if hasHeader {
		return Size(bytes) | headerFlag
	}
	return Size(bytes)
}

// Bytes returns the total length of subject, header and payload.
func (s Size) Bytes() int { return int(s &^ headerFlag) }

// HasHeader reports whether the message has a header.
func (s Size) HasHeader() bool { return s&headerFlag != 0 }

// cell is the content of one row of a block.
type cell struct {
	subject SubjectID // NoSubject: the message was removed, or the sequence was skipped
	back    uint32    // distance to the subject's previous message; 0: none; see also farBack
	size    Size
}

// columns stores cells in 8 bytes each while subject IDs and distances are below 2^24 and sizes below 32 KiB. The
// rows up to the last one that exceeds this take 12 bytes.
type columns struct {
	low  []uint64 // from the lowest bit: 24 bits of subject, 24 of back, 15 of size, the header flag
	high []uint32 // the remaining 8, 8 and 16 bits; missing rows are 0
}

const (
	low24 = 1<<24 - 1
	low15 = 1<<15 - 1
)

func (c *columns) len() int { return len(c.low) }

func (c *columns) push(v cell) {
	c.low = append(c.low, 0)
	c.set(len(c.low)-1, v)
}

func (v cell) low() uint64 {
	return uint64(v.subject&low24) | uint64(v.back&low24)<<24 | uint64(v.size&low15)<<48 | uint64(v.size&headerFlag)<<32
}

func (v cell) high() uint32 { return uint32(v.subject)>>24 | v.back>>24<<8 | uint32(v.size)>>15<<16 }

func (c *columns) set(row int, v cell) {
	c.low[row] = v.low()
	high := v.high()
	if missing := row + 1 - len(c.high); missing > 0 {
		if high == 0 {
			return
		}
		c.high = append(c.high, make([]uint32, missing)...)
	}
	c.high[row] = high
}

func (c *columns) subject(row int) SubjectID {
	id := uint32(c.low[row]) & low24
	if row < len(c.high) {
		id |= c.high[row] << 24
	}
	return SubjectID(id)
}

func (c *columns) back(row int) uint32 {
	back := uint32(c.low[row]>>24) & low24
	if row < len(c.high) {
		back |= c.high[row] >> 8 << 24
	}
	return back
}

func (c *columns) size(row int) Size {
	low := c.low[row]
	size := Size(low>>48)&low15 | Size(low>>32)&headerFlag
	if row < len(c.high) {
		size |= Size(c.high[row] >> 16 << 15)
	}
	return size
}

func (c *columns) cell(row int) cell { return cell{c.subject(row), c.back(row), c.size(row)} }

func (c *columns) setBack(row int, back uint32) { c.set(row, cell{c.subject(row), back, c.size(row)}) }

// seek returns the first of the rows [row, end) that matches a filter, or end.
func (c *columns) seek(row, end int, f *Filter) int {
	if members := &f.members; f.resolved && row >= len(c.high) && (members.dense || members.len() == 1) {
		// The usual cases get loops of their own, which take under a nanosecond per row.
		low := c.low[row:end]
		if members.dense {
			for i, set := 0, bitset(members.data); i < len(low); i++ {
				if set.has(SubjectID(low[i] & low24)) {
					return row + i
				}
			}
		} else {
			for i, only := 0, uint64(members.data[0]); i < len(low); i++ {
				if low[i]&low24 == only {
					return row + i
				}
			}
		}
		return end
	}
	for row < end && !f.Matches(c.subject(row)) {
		row++
	}
	return row
}
