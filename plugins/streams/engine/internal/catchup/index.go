package catchup

import (
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// Hash is a 64-bit hash that all servers compute alike. It detects accidents, not attacks.
type Hash uint64

// The parameters of FNV-1a, which Hash applies to whole numbers as well as to bytes.
const (
	hashOffset = 14695981039346656037
	hashPrime  = 1099511628211
)

// NewHash returns the hash of nothing.
func NewHash() Hash { return hashOffset }

// Add returns the hash extended by some numbers.
func (h Hash) Add(values ...uint64) Hash {
	for _, v := range values {
		h = (h ^ Hash(v)) * hashPrime
		h ^= h >> 32
	}
	return h
}

func (h Hash) addBytes(b []byte) Hash {
	for _, c := range b {
		h = (h ^ Hash(c)) * hashPrime
	}
	return h
}

// indexPageMessages is the number of messages that an IndexPage covers. It bounds how long the source is locked.
const indexPageMessages = 1 << 15

// IndexPage describes the messages in a range of sequences.
type IndexPage struct {
	Range storage.Range
	Gaps  []storage.Range // the sequences without a message
	Hash  Hash            // of the messages' sequences, sizes and subjects
}

// ListIndex describes a range of an index, or its start if it has many messages.
func ListIndex(x *index.Index, r storage.Range) IndexPage {
	page, next, count := IndexPage{Range: r, Hash: NewHash()}, r.First, 0
	for m := range x.Messages(r.First, nil) {
		if m.Seq > r.Last {
			break
		}
		if m.Seq > next {
			page.Gaps = append(page.Gaps, storage.Range{First: next, Last: m.Seq - 1})
		}
		page.Hash, next = page.Hash.Add(m.Seq, uint64(m.Size)).addBytes(x.Name(m.Subject)), m.Seq+1
		if count++; count == indexPageMessages {
			page.Range.Last = m.Seq
			break
		}
	}
	if next <= page.Range.Last {
		page.Gaps = append(page.Gaps, storage.Range{First: next, Last: page.Range.Last})
	}
	return page
}
