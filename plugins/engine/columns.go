package engine

// cell is what is known of a message but for its sequence.
type cell struct {
	subject uint32 // none: it was removed
	back    uint32 // distance to the message before of the same subject; 0: none, far: further
	size    uint32 // bytes of the record; the highest bit says that there is a header
}

// columns hold cells in 8 bytes each, as long as subjects and distances are below 16 million and sizes below 32 KiB. The rows up to the last one that is
// beyond take 12.
type columns struct {
	low  []uint64 // from the lowest bit: 24 of the subject, 24 of the distance, 15 of the size, and that of the header
	high []uint32 // likewise, what is left: 8, 8 and 16; shorter if the rest is 0
}

const (
	lowNumber = 1<<24 - 1
	lowSize   = 1<<15 - 1
)

func (c *columns) len() int { return len(c.low) }

func (c *columns) push(v cell) {
	c.low = append(c.low, 0)
	c.set(len(c.low)-1, v)
}

func (c *columns) set(row int, v cell) {
	c.low[row] = uint64(v.subject&lowNumber) | uint64(v.back&lowNumber)<<24 | uint64(v.size&lowSize)<<48 | uint64(v.size&headerBit)<<32
	high := v.subject>>24 | v.back>>24<<8 | v.size>>15<<16
	if missing := row + 1 - len(c.high); missing > 0 {
		if high == 0 {
			return
		}
		c.high = append(c.high, make([]uint32, missing)...)
	}
	c.high[row] = high
}

func (c *columns) subject(row int) uint32 {
	subject := uint32(c.low[row]) & lowNumber
	if row < len(c.high) {
		subject |= c.high[row] << 24
	}
	return subject
}

func (c *columns) back(row int) uint32 {
	back := uint32(c.low[row]>>24) & lowNumber
	if row < len(c.high) {
		back |= c.high[row] >> 8 << 24
	}
	return back
}

func (c *columns) size(row int) uint32 {
	low := c.low[row]
	size := uint32(low>>48)&lowSize | uint32(low>>32)&headerBit
	if row < len(c.high) {
		size |= c.high[row] >> 16 << 15
	}
	return size
}

func (c *columns) cell(row int) cell { return cell{c.subject(row), c.back(row), c.size(row)} }

// link sets the distance of a row.
func (c *columns) link(row int, back uint32) { c.set(row, cell{c.subject(row), back, c.size(row)}) }

// seek is the first row from one on that a filter wants, or the one behind the last.
func (c *columns) seek(row int, f *filter) int {
	for ; row < len(c.high); row++ {
		if f.wants(c.subject(row)) {
			return row
		}
	}
	for i, low := range c.low[row:] {
		if f.wants(uint32(low) & lowNumber) {
			return row + i
		}
	}
	return len(c.low)
}
