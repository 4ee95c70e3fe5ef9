package wire

import (
	"bytes"
	"hash/fnv"
	"strconv"
)

// Mark tells the deliveries of a mirror from those of its original and of other mirrors, which have the same sequences
// and times, and may have the same names. It is 0 for a stream that has never been a mirror.
//
// Permissions, imports and clients rely on the tokens of an ack subject, so the mark adds none. It is written as
// leading zeros of three numbers, which every client ignores. Of the other two, the consumer sequence may be rewritten
// on its way, and a zero in front of the pending count has a meaning of its own; see [IsContinued].
type Mark uint16

const (
	markBits  = 5 // for each number
	mostZeros = 1<<markBits - 1
	lastMark  = 1<<(3*markBits) - 1
)

// The places of the three numbers in a mark.
const (
	markInDeliveries = iota * markBits
	markInSequence
	markInTimestamp
)

// MarkOfMirror returns the mark of the mirrors in a domain and account, which is not 0.
func MarkOfMirror(domain, account string) Mark {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(domain + " " + account)) // a hash cannot fail
	return Mark(1 + sum.Sum64()%lastMark)
}

// appendNumber appends n with the zeros of one place, and a dot.
func (m Mark) appendNumber(dst []byte, place int, n uint64) []byte {
	for range m >> place & mostZeros {
		dst = append(dst, '0')
	}
	return append(strconv.AppendUint(dst, n, 10), '.')
}

// markOf returns the mark in metadata tokens that [ParseMetadata] accepts.
func markOf(tokens []byte) (m Mark) {
	const unmarked = -1
	for _, place := range [...]int{markInDeliveries, markInSequence, unmarked, markInTimestamp} {
		zeros := 0
		for tokens[zeros] == '0' && tokens[zeros+1] != '.' {
			zeros++
		}
		if place != unmarked {
			m |= Mark(min(zeros, mostZeros)) << place
		}
		tokens = tokens[bytes.IndexByte(tokens, '.')+1:]
	}
	return m
}
