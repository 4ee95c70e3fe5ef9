package api

import (
	"encoding/json"
	"time"
)

// typePrefix begins the type of every response.
const typePrefix = "io.nats.jetstream.api.v1."

// Response holds the common fields of all responses.
type Response struct {
	Type  string `json:"type"`
	Error *Error `json:"error,omitempty"`
}

// Head returns r, which gives access to the type and error of any response that embeds it.
func (r *Response) Head() *Response { return r }

// Name sets the response's type from its short name.
func (r *Response) Name(name string) { r.Type = typePrefix + name }

// Answer is any response of the API.
type Answer interface{ Head() *Response }

// Page describes the part of a list that a response contains.
type Page struct {
	Total  int `json:"total"`
	Offset int `json:"offset"`
	Limit  int `json:"limit"` // the page size
}

// AccountInfoResponse answers INFO.
type AccountInfoResponse struct {
	Response
	*AccountInfo
}

// StreamResponse is the response to creating, updating or restoring a stream.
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

// SuccessResponse is the response to a request that has no other result.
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
