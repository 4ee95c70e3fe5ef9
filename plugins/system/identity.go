package system

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Identity describes the server in the "server" object of every message that it sends.
type Identity struct {
	Name         string            `json:"name"`
	Host         string            `json:"host"` // of the client listener, as configured
	ID           string            `json:"id"`
	Cluster      string            `json:"cluster,omitempty"`
	Domain       string            `json:"domain,omitempty"`
	Version      string            `json:"ver"`
	Tags         []string          `json:"tags,omitempty"` // in lower case
	Metadata     map[string]string `json:"metadata,omitempty"`
	FeatureFlags map[string]bool   `json:"feature_flags,omitempty"`
	// JetStream reports whether JetStream is enabled.
	JetStream bool `json:"-"` // encoded by capabilities
}

// capabilities returns the JSON members "jetstream" and "flags", followed by the key "seq". The flags have one bit each
// for JetStream, its binary snapshots, and replication within accounts.
func (i *Identity) capabilities() string {
	if i.JetStream {
		return `,"jetstream":true,"flags":7,"seq":`
	}
	return `,"jetstream":false,"flags":0,"seq":`
}

// serverInfo is the "server" object of one message.
type serverInfo struct {
	*encodedIdentity
	seq  uint64 // increases by one with every message
	time time.Time
}

// encodedIdentity is an Identity with its JSON encoding, which is reused for all messages.
type encodedIdentity struct {
	*Identity
	prefix []byte // the JSON object up to the value of "seq"
}

func encodeIdentity(i *Identity) (*encodedIdentity, error) {
	text, err := json.Marshal(i)
	if err != nil {
		return nil, fmt.Errorf("encoding server info: %w", err)
	}
	members := append(bytes.TrimSuffix(text, []byte("}")), i.capabilities()...)
	return &encodedIdentity{i, slices.Clip(members)}, nil
}

// MarshalJSON implements json.Marshaler.
func (sv *serverInfo) MarshalJSON() ([]byte, error) {
	text := strconv.AppendUint(sv.prefix, sv.seq, 10)
	text = append(text, `,"time":"`...)
	text = sv.time.AppendFormat(text, time.RFC3339Nano)
	return append(text, `"}`...), nil
}

// now returns the current time in UTC.
func (s *System) now() time.Time { return s.Clock.Now().UTC() }
