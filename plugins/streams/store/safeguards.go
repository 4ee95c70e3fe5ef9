package store

import (
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

// pluginStore is a driver's store in a process or a WASM module.
type pluginStore interface {
	Features() frame.StoreFeatures
}

func (s *Store) pluginFeatures() (features frame.StoreFeatures, isPlugin bool) {
	read := func(inner storage.Store) error {
		if plugin, ok := inner.(pluginStore); ok {
			features = plugin.Features()
			isPlugin = true
		}
		return nil
	}
	if r, ok := s.inner.(*rebuildable); ok {
		_ = r.do(read) // during a rebuild there is no plugin
	} else {
		_ = read(s.inner)
	}
	return features, isPlugin
}

// gaugeFallback stands in for the gauge of a plugin that reports no free space. That can change while the store is
// open, because an older build can replace the plugin.
type gaugeFallback struct {
	disk   storage.Gauge // nil if the server cannot watch the plugin's files
	needed atomic.Bool
}

// watchDisk gives a plugin that reports no free space a gauge, if the server knows where its files are.
func (s *Store) watchDisk(p *Planned) {
	if p.origin == "" {
		return
	}
	fallback := new(gaugeFallback)
	if !p.external && s.path != "" {
		fallback.disk = s.diskGauge()
	}
	features, _ := s.pluginFeatures()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch own := s.opening.Gauge; {
	case own == nil:
		s.opening.Gauge = fallback.disk
	case features.Gauge:
		s.fallback = fallback
		s.opening.Gauge = func() bool { return own() || fallback.needed.Load() && fallback.disk.Crowded() }
	}
}

// diskGauge watches the disk of the store's files. It returns nil if the free space is unknown.
func (s *Store) diskGauge() storage.Gauge {
	gauge := &diskspace.Gauge{Paths: []string{s.path}, Log: s.log.With("store", s.name), Pending: func() int64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return 2 * int64(s.pendingBytes) // a journal takes a second copy
	}}
	if s.description.Name == sqliteDriver {
		gauge.MinReserve = 128 << 20 // such a plugin has a write-ahead log of 64 MiB on any disk
	}
	if !gauge.Works() {
		return nil
	}
	return gauge.Crowded
}

// followPluginGauge checks whether the plugin of a reopened store still reports its free space.
func (s *Store) followPluginGauge() {
	s.mu.Lock()
	fallback := s.fallback
	s.mu.Unlock()
	if fallback == nil {
		return
	}
	features, _ := s.pluginFeatures()
	wasNeeded := fallback.needed.Swap(!features.Gauge)
	if !features.Gauge && !wasNeeded && fallback.disk == nil {
		s.log.Warn(lacksMessage, "store", s.name, "lacks", lacksReserve)
	}
}

// flushingDrivers answer a flush.Request if they are compiled in.
var flushingDrivers = []string{"file", "tiered", sqliteDriver, "postgres", "mysql"}

const lacksMessage = "The store lacks safeguards"

// The safeguards that a store can lack.
const (
	lacksReserve  = "a reserve of free space (once it is full, removals can fail too)"
	lacksErasure  = "secure deletes (erased messages are removed, not overwritten)"
	lacksSetAside = "setting damaged files aside (the server does not know where they are)"
	lacksFlush    = "a sync on request (a power loss right after a move into it may lose the moved stream)"
	lacksRemote   = "the server's control of tiering (max_file counts uploaded messages, objects are not monitored, " +
		"and an outage of the object store can hold up a start and other readers)"
)

// lacks lists the safeguards of the compiled-in file and tiered drivers that the store does not have.
func (s *Store) lacks() (all []string) {
	s.mu.Lock()
	gauge := s.opening.Gauge
	s.mu.Unlock()
	if gauge == nil {
		all = append(all, lacksReserve)
	}
	if s.persistent() && s.description.Capabilities&storage.Erases == 0 {
		all = append(all, lacksErasure)
	}
	if s.persistent() && s.path == "" {
		all = append(all, lacksSetAside)
	}
	if fallback := s.neededFlushFallback(); fallback != nil && len(fallback.dirs) == 0 {
		all = append(all, lacksFlush)
	}
	features, _ := s.pluginFeatures()
	usesObjects := features.Remote || s.description.Name == "tiered" // an older plugin announces nothing
	if usesObjects && s.remote == nil {
		all = append(all, lacksRemote)
	}
	return all
}

// logLacks says which safeguards a configured store lacks. For a plugin that is a warning, because the manual cannot
// list them.
func (m *managedStore) logLacks() {
	lacks := m.store.lacks()
	if len(lacks) == 0 || m.planned.written == nil {
		return
	}
	level := slog.LevelInfo
	if m.planned.origin != "" {
		level = slog.LevelWarn
	}
	m.store.log.Log(m.store.ctx, level, lacksMessage, "store", m.planned.Name, "lacks", strings.Join(lacks, "; "))
}
