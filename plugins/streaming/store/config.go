package store

import "github.com/trellismq/trellis/plugins/streaming/monitoring"

// NewConfig returns the Config of the named store, which counts bytes as nats-streaming-server does for its type.
func NewConfig(name, storeType string) Config {
	c := Config{Store: name}
	if storeType == monitoring.StoreFile {
		c.Overhead = FileOverhead
	}
	return c
}
