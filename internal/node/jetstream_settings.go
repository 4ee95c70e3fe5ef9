package node

import (
	"cmp"
	"errors"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/memlimit"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/internal/machine"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/store"
)

const (
	defaultMaxConsumers = 1000
	defaultMaxRequests  = 10_000
)

// jetStreamSettings returns the server-wide JetStream settings.
func jetStreamSettings(o *config.Options) jetstream.Settings {
	j := o.JetStream
	settings := jetstream.Settings{
		Lax: !j.Strict, MaxMemory: j.MaxMemory, MaxFile: j.MaxFile,
		MaxConsumers: defaultMaxConsumers, MaxBuffered: j.MaxBufferedSize,
	}
	settings.MaxRequests = int(cmp.Or(j.RequestQueueLimit, defaultMaxRequests))
	settings.MaxInfos = cmp.Or(int(j.InfoQueueLimit), settings.MaxRequests)
	if settings.MaxMemory == config.Unset {
		available := min(machine.Memory(), memlimit.Runtime())
		if size := configured.ServerMemory(o); size > 0 {
			available = size
		}
		settings.MaxMemory = defaultLimit(available)
	}
	if settings.MaxFile == config.Unset {
		settings.MaxFile = defaultLimit(machine.FreeSpace(store.Directory(o)))
	}
	if l := j.Limits; l != nil {
		settings.MaxWindow = l.DuplicateWindow
		settings.MaxAckPending, settings.MaxRequestBatch = int(l.MaxAckPending), int(l.MaxRequestBatch)
		settings.MaxConsumers = int(cmp.Or(l.DefaultMaxConsumers, defaultMaxConsumers))
		if b := l.Batch; b != nil {
			settings.MaxStreamBatches, settings.MaxBatches = int(b.MaxInflightPerStream), int(b.MaxInflightTotal)
			settings.MaxBatchMessages, settings.BatchPatience = int(b.MaxMsgs), b.Timeout
		}
	}
	return settings
}

// settings is jetStreamSettings for an open engine. The default of max_file counts the room that the unreplicated
// streams take as available, or a server that starts on a half-full disk, as after an import, would refuse messages.
func (s jetStreamService) settings(o *config.Options) jetstream.Settings {
	settings := jetStreamSettings(o)
	if o.JetStream.MaxFile != config.Unset || settings.MaxFile == config.Unset {
		return settings
	}
	var held int64
	for _, e := range s.engine.Streams() {
		if e.Name().Kind == "js" && e.Settings().Store == s.stores.NameOf(store.Default) {
			held += int64(e.State().Bytes)
		}
	}
	_, remote := s.stores.Remote()
	settings.MaxFile += max(held-int64(remote), 0) / 4 * 3
	return settings
}

// defaultLimit returns three quarters of the available bytes, or no limit if they are unknown.
func defaultLimit(bytes int64) int64 {
	if bytes <= 0 {
		return config.Unset
	}
	return bytes / 4 * 3
}

// checkLimitChange refuses the changes of max_memory_store and max_file_store that a reload cannot apply.
func checkLimitChange(old, next int64) error {
	switch {
	case old == next:
		return nil
	case old == config.Unset:
		return errors.New("config reload not supported for jetstream dynamic max memory and store")
	case next == config.Unset:
		return errors.New("config reload not supported for jetstream max memory and max store")
	case next < old:
		return errors.New("config reload not supported for decreasing jetstream max memory and store")
	}
	return nil
}
