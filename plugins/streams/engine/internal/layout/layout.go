package layout

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/sdk/storage"
)

// MaxSequence is the highest sequence of a message. The gap to storage.MaxSequence keeps the arithmetic of consumers
// from overflowing.
const MaxSequence = storage.MaxSequence - 1<<32

// StreamID identifies a stream in its store. It is random, so a recreated stream has a new one.
type StreamID [15]byte

// NewStreamID returns a random ID.
func NewStreamID() (id StreamID) {
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// String returns the ID in hexadecimal.
func (id StreamID) String() string { return hex.EncodeToString(id[:]) }

// Log selects one of a stream's logs.
type Log byte

// The logs of a stream.
const (
	Messages    Log = 1 // one record per message, under the message's sequence
	Consumers   Log = 2 // acknowledgement state of all stored consumers; see package ackstate
	Metadata    Log = 3 // message IDs, TTLs and source offsets; see package metalog
	Checkpoints Log = 4 // a compact copy of the index, only for large streams; see package checkpoint
	Raft        Log = 5 // only of a replica; its group writes it, and the engine lists it in the catalogue

	SetAside Log = setaside.LogNumber // in no store, only in the catalogue
)

// RequiredLogs are the logs that are created with every stream.
var RequiredLogs = [...]Log{Messages, Consumers, Metadata}

var logLabels = [...]string{Messages: "messages", Consumers: "consumers", Metadata: "index", Checkpoints: "checkpoints"}

// Log returns the ID of one of the stream's logs.
func (id StreamID) Log(log Log) (logID storage.LogID) {
	copy(logID[:], id[:])
	logID[len(id)] = byte(log)
	return logID
}

// SplitLogID is the inverse of StreamID.Log.
func SplitLogID(logID storage.LogID) (id StreamID, log Log) {
	return StreamID(logID[:len(id)]), Log(logID[len(id)])
}

// Label returns the human-readable name of a log, which tools show when they list a store.
func Label(kind, account, stream string, log Log) string {
	return fmt.Sprintf("%s %s/%s %s", kind, account, stream, logLabels[log])
}

// ParseLabel splits the label of a message log.
func ParseLabel(label string) (kind, account, stream string, ok bool) {
	kind, rest, _ := strings.Cut(label, " ")
	slash := strings.LastIndexByte(rest, '/') // a stream name contains no slash
	if slash < 0 {
		return "", "", "", false
	}
	stream, ok = strings.CutSuffix(rest[slash+1:], " "+logLabels[Messages])
	return kind, rest[:slash], stream, ok
}

// The prefixes of document keys.
const (
	StreamPrefix   = "s/"
	ReplicaPrefix  = "r/"
	MovePrefix     = "m/"
	checkPrefix    = "k/"
	consumerPrefix = "c/"
	groupPrefix    = "g/"
)

// StreamKey returns the key of the stream's document.
func (id StreamID) StreamKey() []byte { return hex.AppendEncode([]byte(StreamPrefix), id[:]) }

// ReplicaKey returns the key that the stream's document has instead if the stream is replicated.
func (id StreamID) ReplicaKey() []byte { return hex.AppendEncode([]byte(ReplicaPrefix), id[:]) }

// CheckKey returns the key of a replicated stream's latest state check.
func (id StreamID) CheckKey() []byte { return hex.AppendEncode([]byte(checkPrefix), id[:]) }

// MoveKey returns the key of the document that flags a store as possibly holding a stale copy of the stream.
func (id StreamID) MoveKey() []byte { return hex.AppendEncode([]byte(MovePrefix), id[:]) }

// GroupPrefix returns the prefix of the documents that a replica's group writes.
func (id StreamID) GroupPrefix() []byte {
	return append(hex.AppendEncode([]byte(groupPrefix), id[:]), '/')
}

// ConsumerKey returns the key of a consumer's document. The empty name gives the prefix of all these keys.
func (id StreamID) ConsumerKey(name string) []byte {
	return append(append(hex.AppendEncode([]byte(consumerPrefix), id[:]), '/'), name...)
}

// ParseKey returns the stream ID in a key that begins with StreamPrefix, ReplicaPrefix or MovePrefix.
func ParseKey(prefix string, key []byte) (id StreamID, err error) {
	digits, ok := bytes.CutPrefix(key, []byte(prefix))
	if !ok || len(digits) != hex.EncodedLen(len(id)) {
		return id, fmt.Errorf("%q is not a stream key", key)
	}
	_, err = hex.Decode(id[:], digits)
	return id, err
}
