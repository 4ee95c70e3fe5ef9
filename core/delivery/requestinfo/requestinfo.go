package requestinfo

import (
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/internal/base/header"
)

// Field is the name of the header field.
const Field = "Nats-Request-Info"

// Info describes a requester in the Nats-Request-Info header, or a party in a latency metric.
type Info struct {
	Account string `json:"acc"`
	RTT     int64  `json:"rtt,omitempty"` // nanoseconds
	Service string `json:"svc,omitempty"` // the account that forwarded the request

	// The remaining fields are set only for imports that share them. The system account always gets Server and Cluster.
	Start      *time.Time `json:"start,omitempty"`
	Host       string     `json:"host,omitempty"`
	ID         uint64     `json:"id,omitempty"`
	User       string     `json:"user,omitempty"`
	Name       string     `json:"name,omitempty"`
	Lang       string     `json:"lang,omitempty"`
	Version    string     `json:"ver,omitempty"`
	Server     string     `json:"server,omitempty"`
	Cluster    string     `json:"cluster,omitempty"`
	JWT        string     `json:"jwt,omitempty"`
	Issuer     string     `json:"issuer_key,omitempty"`
	UserName   string     `json:"name_tag,omitempty"`
	Tags       []string   `json:"tags,omitempty"`
	Kind       string     `json:"kind,omitempty"`
	ClientType string     `json:"client_type,omitempty"`

	encoded []byte // cached JSON
}

// ForwardedBy returns the info of a request that passes a further import, from that account.
func (info *Info) ForwardedBy(account string) *Info {
	forwarded := *info
	forwarded.Service, forwarded.encoded = account, nil
	return &forwarded
}

// AddTo returns a copy of a header block, in arena, with the request info in place of any that the client sent.
func (info *Info) AddTo(block []byte, arena *buffer.Arena) []byte {
	if info.encoded == nil {
		encoded, err := json.Marshal(info)
		if err != nil {
			return block // cannot happen with these field types
		}
		info.encoded = encoded
	}
	mem := arena.Alloc(len(block) + len(Field) + len(info.encoded) + header.SetOverhead)
	return header.AppendSet(mem, block, Field, info.encoded)
}

// WithAccount returns the value of the field in a header block, with the account replaced. It returns "" if the block
// has no valid field.
func WithAccount(block []byte, account string) string {
	value := header.Get(block, Field)
	if value == nil {
		return ""
	}
	var members map[string]json.RawMessage
	err := json.Unmarshal(value, &members)
	if err != nil || members == nil {
		return ""
	}
	members["acc"], _ = json.Marshal(account) // a string and valid members always encode
	value, _ = json.Marshal(members)
	return string(value)
}
