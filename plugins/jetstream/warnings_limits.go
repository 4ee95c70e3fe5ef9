package jetstream

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/doctor"
)

// refusalMemory is for how long a refused message is a reason to warn, unless room is made sooner.
const refusalMemory = 5 * time.Minute

func isNearLimit(used, limit int64) bool { return float64(used) > storageNearLimit*float64(limit) }

// describeUsage returns a text such as "uses 90% of max_file: 9 MB of 10 MB".
func describeUsage(option string, used, limit int64) string {
	amounts := bytesize.Format(uint64(used)) + " of " + bytesize.Format(uint64(limit))
	if limit == 0 {
		return fmt.Sprintf("uses more than %s: %s", option, amounts)
	}
	return fmt.Sprintf("uses %d%% of %s: %s", int(100*float64(used)/float64(limit)), option, amounts)
}

// nearLimits leaves out a limit of the server that is exceeded, because the health check reports that.
func (w *warnings) nearLimits(streams []*stream) (all []wiring.PluginCondition) {
	for _, storage := range []api.Storage{api.FileStorage, api.MemoryStorage} {
		used, limit := w.js.localBytes(storage), w.js.storageLimit(storage)
		if limit <= 0 || used > limit || !isNearLimit(used, limit) {
			continue
		}
		c := diagnosis.Warn(describeUsage(storageLongOption(storage), used, limit),
			"At the limit, its streams refuse messages. "+storageAdvice(storage))
		if w.serverBound(streams, storage) <= limit { // a note remains, because the alert rule cannot see the bounds
			c.Warning = false
			c.Advice = "Nothing needs to be done: the `max_bytes` of its streams keep them within the limit."
		}
		all = append(all, wiring.PluginCondition{Name: doctor.ServerName(w.server), Condition: c})
	}
	return all
}

// streamBound returns the most that a stream with this max_bytes can hold.
func streamBound(configured int64) int64 {
	if configured <= 0 {
		return maxBytes
	}
	return configured
}

// serverBound returns the most that this server's streams and replicas of a storage type can hold together.
func (w *warnings) serverBound(streams []*stream, storage api.Storage) (bytes int64) {
	if cluster := w.js.cluster; cluster != nil {
		for _, l := range cluster.localCopies("") {
			if l.storage == storage {
				bytes = addSaturating(bytes, streamBound(l.Assignment().MaxBytes))
			}
		}
		return bytes
	}
	for _, s := range streams {
		if c := s.Config(); c.Storage == storage {
			bytes = addSaturating(bytes, streamBound(c.MaxBytes))
		}
	}
	return bytes
}

// accountLimit identifies one of the storage limits of an account.
type accountLimit struct {
	account *account
	tier    string
	storage api.Storage
}

// bound returns the most that the streams under the limit can count against it, on all servers.
func (l accountLimit) bound() (bytes int64) {
	limits := l.account.limits.Load()
	if cluster := l.account.js.cluster; cluster != nil {
		for _, a := range cluster.Meta.Unsorted(l.account.name) {
			if a.Memory == (l.storage == api.MemoryStorage) && limits.tier(a.Replicas) == l.tier {
				bytes = addSaturating(bytes, chargedBytes(streamBound(a.MaxBytes), a.Replicas, l.tier != ""))
			}
		}
		return bytes
	}
	for _, s := range l.account.sortedStreams() {
		if c := s.Config(); c.Storage == l.storage { // a single server counts all tiers together
			bytes = addSaturating(bytes, streamBound(c.MaxBytes))
		}
	}
	return bytes
}

// accountsNearLimits reports the limits that apply to the streams, and are nearly reached or refuse messages. A large
// message is refused well below the limit. Streams that cannot outgrow a limit may come near it.
func (w *warnings) accountsNearLimits(streams []*stream) (all []wiring.PluginCondition) {
	index := make(map[accountLimit]int) // into all
	bounds := make(map[accountLimit]int64)
	for _, s := range streams {
		c := s.Config()
		used, limit, err := s.account.usageAndLimit(c, 0)
		if err != nil || limit < 0 {
			continue
		}
		refuses := w.refusesForAccount(s)
		if !refuses && !isNearLimit(used, limit) {
			continue
		}
		l := accountLimit{s.account, s.account.limits.Load().tier(c.Replicas), c.Storage}
		if _, known := bounds[l]; !known {
			bounds[l] = l.bound()
		}
		if !refuses && bounds[l] <= limit {
			continue
		}
		switch i, listed := index[l]; {
		case !listed:
			index[l] = len(all)
			all = append(all, l.warning(used, limit, refuses))
		case refuses:
			all[i] = l.warning(used, limit, refuses)
		}
	}
	return all
}

func (l accountLimit) warning(used, limit int64, refuses bool) wiring.PluginCondition {
	option := "its " + storageOption(l.storage)
	if l.tier != "" {
		option += " in the tier " + l.tier
	}
	summary := describeUsage(option, used, limit)
	if refuses {
		summary = "refuses messages, and " + summary
	}
	advice := "At the limit, its streams refuse messages. Purge or delete streams of the account, give them a " +
		"`max_bytes` or `max_age`, or raise the account's limit in the configuration or in its JWT."
	return wiring.PluginCondition{Name: "account:" + l.account.name, Condition: diagnosis.Warn(summary, advice)}
}

// refusesForAccount reports whether a stream has lately refused a message for which its account still has no room.
func (w *warnings) refusesForAccount(s *stream) bool {
	r := s.refusedForAccount.Load()
	return r != nil && w.isRecent(r.at) && s.account.checkUsage(s.Config(), r.size) != nil
}

func (w *warnings) isRecent(refusedAt time.Time) bool {
	return w.js.Clock.Now().Sub(refusedAt) < refusalMemory
}

// fullStreams reports those that have lately refused a message for being full, and have got no room since.
func (w *warnings) fullStreams(streams []*stream) (all []wiring.PluginCondition) {
	for _, s := range streams {
		r := s.refusedAsFull.Load()
		if r == nil || !w.isRecent(r.at) {
			continue
		}
		c, state := s.Config(), s.engine.State()
		sameLimits := c.Discard == r.config.Discard && c.MaxMsgs == r.config.MaxMsgs && c.MaxBytes == r.config.MaxBytes
		hasShrunk := state.Messages < r.messages || state.Bytes < r.bytes
		if !sameLimits || hasShrunk || state.Messages == 0 {
			continue
		}
		summary := fmt.Sprintf("is full, and refuses messages at its %s", r.option)
		advice := "Raise the stream's `" + r.option + "`, remove messages or let its consumers catch up, or set " +
			"`discard: old` if new messages may replace the oldest."
		name := diagnosis.StreamName(s.account.name, c.Name)
		all = append(all, wiring.PluginCondition{Name: name, Condition: diagnosis.Warn(summary, advice)})
	}
	return all
}
