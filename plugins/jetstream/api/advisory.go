package api

import "time"

// Advisory holds the common fields of all advisories.
type Advisory struct {
	Type   string    `json:"type"`
	ID     string    `json:"id"`
	Time   time.Time `json:"timestamp"`
	Domain string    `json:"domain,omitempty"`
}

// StreamActionAdvisory reports that a stream was created, updated or deleted.
type StreamActionAdvisory struct {
	Advisory
	Stream string `json:"stream"`
	Action string `json:"action"` // create, modify, delete
}

// BatchAbandonedAdvisory reports that a batch of messages was abandoned.
type BatchAbandonedAdvisory struct {
	Advisory
	Account string `json:"account,omitempty"` // in the system account only
	Stream  string `json:"stream"`
	Batch   string `json:"batch"`
	Reason  string `json:"reason"` // timeout, large, incomplete, unsupported
}

// LimitAdvisory reports that API requests were dropped because too many were queued.
type LimitAdvisory struct {
	Advisory
	Server  string `json:"server"`
	Dropped int    `json:"dropped"`
}

// AuditAdvisory reports an API request and its response.
type AuditAdvisory struct {
	Advisory
	Server   string      `json:"server"`
	Client   *ClientInfo `json:"client"`
	Subject  string      `json:"subject"`
	Request  string      `json:"request,omitempty"`
	Response string      `json:"response"`
}

// ClientInfo identifies the client that made a request.
type ClientInfo struct {
	Start     time.Time     `json:"start,omitzero"`
	Host      string        `json:"host,omitempty"`
	ID        uint64        `json:"id,omitempty"`
	Account   string        `json:"acc,omitempty"`
	Service   string        `json:"svc,omitempty"` // the service's account, if it is another one
	User      string        `json:"user,omitempty"`
	Name      string        `json:"name,omitempty"`
	Lang      string        `json:"lang,omitempty"`
	Version   string        `json:"ver,omitempty"`
	RTT       time.Duration `json:"rtt,omitempty"`
	Server    string        `json:"server,omitempty"`
	Cluster   string        `json:"cluster,omitempty"`
	Stop      time.Time     `json:"stop,omitzero"`
	IssuerKey string        `json:"issuer_key,omitempty"`
	NameTag   string        `json:"name_tag,omitempty"`
	Tags      []string      `json:"tags,omitempty"`
	Kind      string        `json:"kind,omitempty"`
	Type      string        `json:"client_type,omitempty"`
}

// SnapshotCreateAdvisory reports the start of a stream's snapshot.
type SnapshotCreateAdvisory struct {
	Advisory
	Stream string      `json:"stream"`
	State  StreamState `json:"state"`
	Client *ClientInfo `json:"client"`
}

// SnapshotCompleteAdvisory reports the end of a stream's snapshot.
type SnapshotCompleteAdvisory struct {
	Advisory
	Stream string      `json:"stream"`
	Start  time.Time   `json:"start"`
	End    time.Time   `json:"end"`
	Client *ClientInfo `json:"client"`
	Error  string      `json:"error,omitempty"`
}

// RestoreCreateAdvisory reports the start of a stream's restore.
type RestoreCreateAdvisory struct {
	Advisory
	Stream string      `json:"stream"`
	Client *ClientInfo `json:"client"`
}

// RestoreCompleteAdvisory reports the end of a stream's restore.
type RestoreCompleteAdvisory struct {
	Advisory
	Stream string      `json:"stream"`
	Start  time.Time   `json:"start"`
	End    time.Time   `json:"end"`
	Bytes  int64       `json:"bytes"`
	Client *ClientInfo `json:"client"`
}
