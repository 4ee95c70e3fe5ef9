package store

import "github.com/trellismq/trellis/internal/streams/streaming"

// NewConfig returns the Config of the named store, which counts bytes as nats-streaming-server does for its type.
func NewConfig(name, storeType string) Config {
	c := Config{Store: name}
	if storeType == streaming.StoreFile {
		c.Overhead = FileOverhead
	}
	return c
}
