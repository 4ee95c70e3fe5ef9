package system

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Identity is what a server says of itself in everything that it sends (system
// account, server object).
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
	// JetStream is whether the server serves streams.
	JetStream bool `json:"-"` // told among what it is able to
}

// capabilities are the members that tell what a server is able to, up to the number of the message: JetStream, its binary
// snapshots, and replication within accounts, a bit each.
func (i *Identity) capabilities() string {
	if i.JetStream {
		return `,"jetstream":true,"flags":7,"seq":`
	}
	return `,"jetstream":false,"flags":0,"seq":`
}

// server is the sender of one message.
type server struct {
	*introduction
	seq  uint64 // grows by one with every message
	time time.Time
}

// introduction is an identity, encoded once for all messages.
type introduction struct {
	*Identity
	members []byte // of the object, as far as they stay the same
}

func introduce(i *Identity) (*introduction, error) {
	text, err := json.Marshal(i)
	if err != nil {
		return nil, fmt.Errorf("encoding server info: %w", err)
	}
	members := append(bytes.TrimSuffix(text, []byte("}")), i.capabilities()...)
	return &introduction{i, slices.Clip(members)}, nil
}

// MarshalJSON implements json.Marshaler.
func (sv *server) MarshalJSON() ([]byte, error) {
	text := strconv.AppendUint(sv.members, sv.seq, 10)
	text = append(text, `,"time":"`...)
	text = sv.time.AppendFormat(text, time.RFC3339Nano)
	return append(text, `"}`...), nil
}

// now is the moment as documents show it.
func (s *System) now() time.Time { return s.Clock.Now().UTC() }
