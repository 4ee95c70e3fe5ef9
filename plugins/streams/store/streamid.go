package store

import (
	"encoding/hex"

	"github.com/trellismq/trellis/sdk/storage"
)

// messageLogNumber is the last byte of the ID of a stream's message log.
const messageLogNumber = 1

// StreamID identifies the logs and documents of a stream. Internal use: only the store commands need it.
type StreamID [len(storage.LogID{}) - 1]byte

// StreamOfLog returns the stream that a log would belong to. Internal use, like [StreamID].
func StreamOfLog(id storage.LogID) StreamID { return StreamID(id[:len(StreamID{})]) }

// StreamOfDocument does the same for a document. The keys of a stream's documents begin with a letter, a slash and its
// ID in hexadecimal; for any other key, the result is false. Internal use, like [StreamID].
func StreamOfDocument(key []byte) (id StreamID, ok bool) {
	end := 2 + hex.EncodedLen(len(id))
	if len(key) < end || key[1] != '/' {
		return id, false
	}
	_, err := hex.Decode(id[:], key[2:end])
	return id, err == nil
}

// MessageLog returns the ID of the log that holds the stream's messages.
func (id StreamID) MessageLog() storage.LogID { return storage.LogID(append(id[:], messageLogNumber)) }
