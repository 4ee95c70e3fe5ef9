package store

import (
	"errors"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

var errUnwrapped = errors.New("it is the local store of a tiered store, and its old messages are in objects: " +
	"configure it with the tiered driver again; to do without objects, add a new store and run `trellis store migrate`")

// isTieredManifest reports whether a log is one that the tiered driver would have hidden.
func isTieredManifest(id storage.LogID) bool { return string(id[:]) == storedir.TieredManifest }

// wrapped is the value of the option "local" of a driver that wraps another one.
type wrapped interface {
	Wrapped() (storage.Description, *option.Settings)
}

// local returns the driver and the settings that say where the store is on this machine.
func (p *Planned) local() (storage.Description, *option.Settings) {
	d := p.Driver.Describe()
	if d.Options.Lookup("local") != nil {
		if inner, ok := p.Settings.Value("local").(wrapped); ok {
			return inner.Wrapped()
		}
	}
	return d, p.Settings
}

// Remote returns the number and the bytes of the records that the open stores keep in object stores, without the
// overhead of sealing.
func (s *Stores) Remote() (records, bytes uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, managed := range s.open {
		store := managed.store
		if store.remote == nil {
			continue
		}
		count, size := store.remote.Held()
		if store.sealer != nil {
			size -= min(size, count*seal.RecordOverhead)
		}
		records += count
		bytes += size
	}
	return records, bytes
}

// Tiered reports whether a store is open and has an object store.
func (s *Stores) Tiered(name string) bool {
	store := s.Store(name)
	return store != nil && store.remote != nil
}
