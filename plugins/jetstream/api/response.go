package api

import (
	"encoding/json"
	"time"
)

// typePrefix begins the type of every answer.
const typePrefix = "io.nats.jetstream.api.v1."

// Response is what every answer begins with.
type Response struct {
	Type  string `json:"type"`
	Error *Error `json:"error,omitempty"`
}

// Head returns the response itself. By it everything that answers can be told its type and error.
func (r *Response) Head() *Response { return r }

// Name gives the answer its type: that of the API of this version with this name.
func (r *Response) Name(name string) { r.Type = typePrefix + name }

// Answer is an answer of the API.
type Answer interface{ Head() *Response }

// Page says which part of a list an answer has.
type Page struct {
	Total  int `json:"total"`
	Offset int `json:"offset"`
	Limit  int `json:"limit"` // most that an answer has
}

// AccountInfoResponse answers INFO.
type AccountInfoResponse struct {
	Response
	*AccountInfo
}

// StreamResponse answers with a stream: that was created, updated or restored.
type StreamResponse struct {
	Response
	*StreamInfo
	DidCreate bool `json:"did_create,omitempty"`
}

// StreamInfoResponse answers STREAM.INFO.
type StreamInfoResponse struct {
	Response
	Page // of the subjects
	*StreamInfo
}

// StreamNamesResponse answers STREAM.NAMES.
type StreamNamesResponse struct {
	Response
	Page
	Streams []string `json:"streams"`
}

// StreamListResponse answers STREAM.LIST.
type StreamListResponse struct {
	Response
	Page
	Streams List[*StreamInfo] `json:"streams"`
	Missing []string          `json:"missing,omitempty"`
	Offline map[string]string `json:"offline,omitempty"` // why, by name
}

// List is a list that is never null.
type List[T any] []T

// MarshalJSON implements json.Marshaler.
func (l List[T]) MarshalJSON() ([]byte, error) {
	if l == nil {
		return []byte("[]"), nil
	}
	return json.Marshal([]T(l))
}

// SuccessResponse answers what has nothing to tell but that it is done.
type SuccessResponse struct {
	Response
	Success bool `json:"success,omitempty"`
}

// PurgeResponse answers STREAM.PURGE.
type PurgeResponse struct {
	SuccessResponse
	Purged uint64 `json:"purged"`
}

// MsgGetResponse answers STREAM.MSG.GET.
type MsgGetResponse struct {
	Response
	Message *StoredMsg `json:"message,omitempty"`
}

// StoredMsg is a message of a stream.
type StoredMsg struct {
	Subject string    `json:"subject"`
	Seq     uint64    `json:"seq"`
	Header  []byte    `json:"hdrs,omitempty"` // the whole block
	Data    []byte    `json:"data,omitempty"`
	Time    time.Time `json:"time"`
}

// SnapshotResponse answers STREAM.SNAPSHOT.
type SnapshotResponse struct {
	Response
	Config *StreamConfig `json:"config,omitempty"`
	State  *StreamState  `json:"state,omitempty"`
}

// RestoreResponse answers STREAM.RESTORE.
type RestoreResponse struct {
	Response
	DeliverSubject string `json:"deliver_subject"`
}
