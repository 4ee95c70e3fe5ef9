package storage

import (
	"hash/crc32"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// tables are the slicing-by-8 tables of CRC-32C: tables[k][b] is the contribution of byte b when k bytes follow it in
// the same word.
var tables = func() (t [8][256]uint32) {
	t[0] = *castagnoli
	for k := 1; k < len(t); k++ {
		for b := range t[k] {
			before := t[k-1][b]
			t[k][b] = t[0][byte(before)] ^ before>>8
		}
	}
	return t
}()

// sumWord updates a checksum with the eight bytes of word, little-endian. Package crc32 takes only slices, and a slice
// on the stack would escape to the heap, once per record.
func sumWord(sum uint32, word uint64) uint32 {
	word ^= uint64(^sum)
	return ^(tables[7][byte(word)] ^ tables[6][byte(word>>8)] ^ tables[5][byte(word>>16)] ^ tables[4][byte(word>>24)] ^
		tables[3][byte(word>>32)] ^ tables[2][byte(word>>40)] ^ tables[1][byte(word>>48)] ^ tables[0][byte(word>>56)])
}

// sumBytes updates a checksum with b.
func sumBytes(sum uint32, b []byte) uint32 {
	if len(b) == 0 {
		return sum
	}
	return crc32.Update(sum, castagnoli, b)
}
