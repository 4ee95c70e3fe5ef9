package streams

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// retentionConfig is the part of a stream's configuration that decides which messages it holds.
type retentionConfig struct {
	Mirror *struct {
		Name     string    `json:"name"`
		External *struct{} `json:"external"`
	} `json:"mirror"`
	Sources       []struct{} `json:"sources"`
	MessageTTL    bool       `json:"allow_msg_ttl"`
	Retention     string     `json:"retention"`
	MaxAge        int64      `json:"max_age"`
	MaxBytes      int64      `json:"max_bytes"`
	MaxMessages   int64      `json:"max_msgs"`
	MaxPerSubject int64      `json:"max_msgs_per_subject"`
}

func retentionOf(a *meta.Assignment) (c retentionConfig, err error) {
	err = json.NewDecoder(bytes.NewReader(a.Config)).Decode(&c) // more follows the object
	return c, err
}

// refillsFromOrigin reports whether a stream is a mirror that may start empty. One that is known to keep messages for
// longer than its origin may not, since it can be their only copy.
func refillsFromOrigin(a *meta.Assignment, cluster *meta.Cluster) bool {
	own, err := retentionOf(a)
	if err != nil || own.Mirror == nil {
		return false
	}
	if own.Mirror.External != nil {
		return true
	}
	origin := cluster.Lookup(a.Account, own.Mirror.Name)
	if origin == nil || origin.Memory {
		return false
	}
	kept, err := retentionOf(origin)
	return err == nil && !kept.removesBefore(own)
}

// removesBefore reports whether a stream may remove a message that its mirror keeps.
func (c retentionConfig) removesBefore(mirror retentionConfig) bool {
	tighter := func(limit, other int64) bool { return limit > 0 && (other <= 0 || limit < other) }
	byAck := c.Retention == "interest" || c.Retention == "workqueue"
	byCount := tighter(c.MaxMessages, mirror.MaxMessages) || tighter(c.MaxPerSubject, mirror.MaxPerSubject)
	return byAck || byCount || tighter(c.MaxAge, mirror.MaxAge) || tighter(c.MaxBytes, mirror.MaxBytes)
}
