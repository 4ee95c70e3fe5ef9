package jetstream

import (
	"maps"
	"sync"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// refusalCounts counts the messages that were refused at the storage limits of the server and of accounts.
type refusalCounts struct {
	mu       sync.Mutex
	byChoice map[storeChoice]uint64
}

// storeChoice is the part of a stream's configuration that selects its store. A refusal happens with the stream locked,
// so it does not look the store up.
type storeChoice struct {
	named    string
	storage  api.Storage
	replicas int
}

func (r *refusalCounts) add(c *api.StreamConfig) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byChoice == nil {
		r.byChoice = make(map[storeChoice]uint64)
	}
	r.byChoice[storeChoice{c.Metadata[metakey.Store], c.Storage, c.Replicas}]++
}

func (r *refusalCounts) snapshot() map[storeChoice]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.byChoice)
}

// refusedMessages implements [wiring.RefusedMessages].
func (js *JetStream) refusedMessages(store string) (total uint64) {
	for choice, count := range js.refusals.snapshot() {
		c := api.StreamConfig{Storage: choice.storage, Replicas: choice.replicas}
		c.Metadata = map[string]string{metakey.Store: choice.named}
		if js.engineSettings(&c).Store == store {
			total += count
		}
	}
	return total
}
