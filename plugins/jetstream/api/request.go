package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"time"
)

// StreamsRequest asks for names or infos of streams.
type StreamsRequest struct {
	Offset  int    `json:"offset,omitempty"`
	Subject string `json:"subject,omitempty"` // only streams with an overlapping subject
}

// StreamInfoRequest asks for a stream.
type StreamInfoRequest struct {
	Offset         int    `json:"offset,omitempty"` // among the subjects
	DeletedDetails bool   `json:"deleted_details,omitempty"`
	SubjectsFilter string `json:"subjects_filter,omitempty"`
}

// PurgeRequest selects the messages to purge: those below a sequence, or all but the newest, optionally of one subject.
type PurgeRequest struct {
	Seq     uint64 `json:"seq,omitempty"`
	Subject string `json:"filter,omitempty"`
	Keep    uint64 `json:"keep,omitempty"`
}

// MsgDeleteRequest asks for a message to be removed.
type MsgDeleteRequest struct {
	Seq     uint64 `json:"seq"`
	NoErase bool   `json:"no_erase,omitempty"` // do not overwrite it
}

// MsgGetRequest selects messages, by the API or directly.
type MsgGetRequest struct {
	Seq       uint64     `json:"seq,omitempty"`
	LastFor   string     `json:"last_by_subj,omitempty"`
	NextFor   string     `json:"next_by_subj,omitempty"`
	Batch     int        `json:"batch,omitempty"`
	MaxBytes  int        `json:"max_bytes,omitempty"`
	StartTime *time.Time `json:"start_time,omitempty"`
	MultiLast []string   `json:"multi_last,omitempty"`
	UpToSeq   uint64     `json:"up_to_seq,omitempty"`
	UpToTime  *time.Time `json:"up_to_time,omitempty"`
	NoHeaders bool       `json:"no_hdr,omitempty"`
}

// SnapshotRequest asks for a snapshot of a stream.
type SnapshotRequest struct {
	DeliverSubject string `json:"deliver_subject"`
	NoConsumers    bool   `json:"no_consumers,omitempty"`
	ChunkSize      int    `json:"chunk_size,omitempty"`  // bytes
	WindowSize     int    `json:"window_size,omitempty"` // bytes without acknowledgement
	Check          bool   `json:"jsck,omitempty"`
}

// RestoreRequest starts the restore of a stream's snapshot.
type RestoreRequest struct {
	Config StreamConfig `json:"config"`
	State  StreamState  `json:"state"`
}

// Decode decodes the body of a request. If strict, it refuses unknown fields. An empty body leaves into unchanged. The
// error is ErrInvalidJSON with its cause.
func Decode(body []byte, strict bool, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(body))
	if strict {
		decoder.DisallowUnknownFields()
	}
	err := decoder.Decode(into)
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err == nil {
		if _, err = decoder.Token(); errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = errTrailing
		}
	}
	return ErrInvalidJSON.With(err)
}

var errTrailing = errors.New("there is more behind the first value")

// Optional reports whether the body of a request with optional arguments should be decoded: whether it begins like an
// object or an array.
func Optional(body []byte) bool {
	body = bytes.TrimLeft(body, " \t\r\n")
	return len(body) > 0 && (body[0] == '{' || body[0] == '[')
}

// Blank reports whether body is empty, or an object without members.
func Blank(body []byte) bool {
	if len(bytes.TrimSpace(body)) == 0 {
		return true
	}
	var members map[string]json.RawMessage
	return json.Unmarshal(body, &members) == nil && members != nil && len(members) == 0
}
