package memory

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Driver makes stores in memory. Each Open returns a new, empty one.
type Driver struct{}

// Describe returns the driver's name, options, capabilities and limits.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "memory",
		Summary:      "in memory only, lost with the process",
		Options:      table,
		Capabilities: storage.Local | storage.Erases,
		Limits:       storage.Limits{Batch: maxBatch, Record: maxBatch, Subject: maxSubject},
	}
}

// Open makes an empty store.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (storage.Store, storage.Opening, error) {
	s := newStore(maxBytes.Get(settings))
	return s, s.opening(), nil
}
