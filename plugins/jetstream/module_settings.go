package jetstream

import (
	"cmp"
	"errors"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

const (
	defaultMaxConsumers = -1 // unlimited
	defaultMaxRequests  = 10_000
)

// configuredSettings returns the server-wide JetStream settings.
func configuredSettings(o *config.Options) Settings {
	j := o.JetStream
	settings := Settings{
		Lax: !j.Strict, MaxConsumers: defaultMaxConsumers, MaxBuffered: j.MaxBufferedSize,
	}
	settings.MaxRequests = int(cmp.Or(j.RequestQueueLimit, defaultMaxRequests))
	settings.MaxInfos = cmp.Or(int(j.InfoQueueLimit), settings.MaxRequests)
	settings.MaxMemory, settings.MaxFile = streamhost.Capacity(o)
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

// settings is configuredSettings for an open engine. The default of max_file counts the room that the unreplicated
// streams take as available, or a server that starts on a half-full disk, as after an import, would refuse messages.
func (s *moduleService) settings(o *config.Options) Settings {
	settings := configuredSettings(o)
	if o.JetStream.MaxFile != config.Unset || settings.MaxFile == config.Unset {
		return settings
	}
	var held int64
	for _, e := range s.Engine().Streams() {
		if e.Name().Kind == "js" && e.Settings().Store == s.Stores().NameOf(store.Default) {
			held += int64(e.State().Bytes)
		}
	}
	_, remote := s.Stores().Remote()
	settings.MaxFile += max(held-int64(remote), 0) / 4 * 3
	return settings
}

// checkLimitChanges refuses the changes of max_memory_store and max_file_store that a reload cannot apply. active is
// nil at the start.
func checkLimitChanges(next, active *config.Options) error {
	if active == nil || !configured.JetStream(active) || !configured.JetStream(next) {
		return nil
	}
	return cmp.Or(
		checkLimitChange(active.JetStream.MaxMemory, next.JetStream.MaxMemory),
		checkLimitChange(active.JetStream.MaxFile, next.JetStream.MaxFile),
	)
}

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

func hasLongReplies(o *config.Options) bool { return o.Identity.FeatureFlags["js_ack_fc_v2"] }
