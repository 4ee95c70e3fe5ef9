package split

import (
	"bytes"
	"slices"
)

// ContinuedAck returns the ack subject for a part of a consumer's delivery that other parts follow. Its last number
// has a leading zero, so clients and earlier servers read the same metadata.
func ContinuedAck(ack []byte) []byte {
	last := bytes.LastIndexByte(ack, '.') + 1
	return slices.Concat(ack[:last], []byte{'0'}, ack[last:])
}
