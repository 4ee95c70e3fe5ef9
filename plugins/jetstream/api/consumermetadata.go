package api

import (
	"bytes"
	"encoding/json"
	"maps"
	"time"
)

// RequiredLevel returns the lowest API level that supports the consumer.
func (c *ConsumerConfig) RequiredLevel() int {
	switch {
	case c.AckPolicy == AckFlowControl:
		return 4
	case !c.PauseUntil.IsZero(), c.PriorityPolicy != PriorityNone, c.PriorityTimeout != 0, len(c.PriorityGroups) > 0:
		return 1
	}
	return 0
}

// Stamp adds the server's stored keys to the metadata.
func (c *ConsumerConfig) Stamp() { c.Metadata = stampedMetadata(c.Metadata, c.RequiredLevel()) }

// Described returns the configuration for a response, with the server's version and level in its metadata.
func (c *ConsumerConfig) Described(version string) *ConsumerConfig {
	described := *c
	described.Metadata = DescribedMetadata(c.Metadata, version)
	return &described
}

// Same reports whether two completed configurations are equal. It ignores the server's metadata, and PauseUntil, which
// only a pause request changes.
func (c *ConsumerConfig) Same(other *ConsumerConfig) bool {
	return bytes.Equal(c.identity(), other.identity())
}

func (c *ConsumerConfig) identity() []byte {
	own := *c
	own.PauseUntil = time.Time{}
	own.Metadata = maps.Clone(c.Metadata)
	for _, key := range []string{RequiredLevelKey, metadataVersion, metadataLevel} {
		delete(own.Metadata, key)
	}
	text, err := json.Marshal(&own)
	if err != nil {
		panic("api: a consumer configuration cannot be encoded: " + err.Error()) // plain values only
	}
	return text
}
