package jetstream

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/trend"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// These are the thresholds of deploy/prometheus/alerts.yml.
const (
	storageNearLimit = 0.85
	maxConsumerLag   = 10_000
	lagWindow        = 10 * time.Minute
)

const (
	// lagPatience spans three of the readings that a server takes by itself. Two cannot tell a growing lag from a burst
	// that ended between them.
	lagPatience = 2 * doctor.LagPatience
	// stuckPatience is for how long a consumer may be at max_ack_pending without progress.
	stuckPatience = 3 * time.Minute
)

// warnings finds the storage limits that are nearly reached, and the consumers that make no progress. It waits for no
// consumer's goroutine.
type warnings struct {
	js     *JetStream
	server string
	lags   trend.Levels[streamConsumer]
	stuck  trend.Levels[stuckConsumer]
	// keptUp has the large streams whose consumers all kept up when their lags were last counted.
	keptUp map[*stream]lagCount
}

// lagCount says when the lags of a stream's consumers were counted.
type lagCount struct {
	at      time.Time
	lastSeq uint64
}

// recountInterval is the least time between two counts for a stream whose consumers keep up. A count visits each of
// them, and doctor may be asked far more often than a lag can turn into a warning.
const recountInterval = 30 * time.Second

// outdated reports whether a lag may have grown since the count, and it is time to look.
func (c lagCount) outdated(now lagCount) bool {
	return now.lastSeq != c.lastSeq && now.at.Sub(c.at) >= recountInterval
}

type streamConsumer struct {
	stream   *stream
	consumer *consumer.Consumer
}

func (c streamConsumer) findingName() string {
	return "consumer:" + diagnosis.StreamName(c.stream.account.name, c.stream.Config().Name) + "/" + c.consumer.Name()
}

// list implements [wiring.StreamWarnings].
func (w *warnings) list() []wiring.PluginCondition {
	var streams []*stream
	for _, a := range w.js.sortedAccounts() {
		streams = append(streams, a.sortedStreams()...)
	}
	return slices.Concat(
		w.nearLimits(streams), w.accountsNearLimits(streams), w.fullStreams(streams),
		w.stalledConsumers(streams), w.growingLags(streams),
	)
}

// stuckConsumer is a consumer at max_ack_pending, for as long as it passes no further message.
type stuckConsumer struct {
	streamConsumer
	scanned uint64
}

// stalledConsumers reports those that repeat one message, or that wait for acknowledgements in vain.
func (w *warnings) stalledConsumers(streams []*stream) (all []wiring.PluginCondition) {
	now := w.js.Clock.Now()
	var stuck []stuckConsumer
	lags := make(map[stuckConsumer]uint64)
	for _, s := range streams {
		if name := s.Config().Name; name == streamname.Messages || name == streamname.Out {
			continue // MQTT manages these consumers, and a session may wait for its device for a long time
		}
		for _, c := range s.consumers.Visible() {
			if m, found := c.RedeliveryLoop(); found {
				all = append(all, loopWarning(streamConsumer{s, c}, m))
				continue
			}
			state, found := c.StuckAtAckLimit()
			// The time counts only once the running ack waits and delays will have ended by the warning.
			if found && state.Patience.Sub(now) <= stuckPatience {
				key := stuckConsumer{streamConsumer{s, c}, state.Scanned}
				stuck = append(stuck, key)
				lags[key] = state.Remaining
			}
		}
	}
	w.stuck.Observe(now, lags)
	for _, c := range stuck {
		if w.stuck.Lasted(c) >= stuckPatience {
			all = append(all, stuckWarning(c.streamConsumer, lags[c]))
		}
	}
	return all
}

func loopWarning(c streamConsumer, m engine.DeliveryStatus) wiring.PluginCondition {
	const advice = "Correct the client that fails on it, or skip it in the console, as a user of the account. " +
		"`max_deliver` limits how often the consumer tries a message. With `" + metakey.DeadLetter + "` in its " +
		"metadata, it then copies the message to that subject as a dead letter, so that you can look at it later."
	summary := fmt.Sprintf("has delivered one message %d times without an acknowledgement: sequence %d",
		m.Deliveries, m.Seq)
	return wiring.PluginCondition{Name: c.findingName(), Condition: diagnosis.Warn(summary, advice)}
}

func stuckWarning(c streamConsumer, lag uint64) wiring.PluginCondition {
	const advice = "Start its clients, and let them acknowledge each message, or report that a long job is in " +
		"progress. If nothing needs it, delete the consumer."
	summary := fmt.Sprintf("is stuck at max_ack_pending (%d) with a lag of %d, and has had no acknowledgement for "+
		"over %.0f minutes", c.consumer.Config().MaxAckPending, lag, stuckPatience.Minutes())
	return wiring.PluginCondition{Name: c.findingName(), Condition: diagnosis.Warn(summary, advice)}
}

func (w *warnings) growingLags(streams []*stream) (all []wiring.PluginCondition) {
	lags := w.highLags(streams)
	w.lags.Observe(w.js.Clock.Now(), lags)
	maps.DeleteFunc(lags, func(c streamConsumer, _ uint64) bool {
		return w.lags.Lasted(c) < lagPatience || w.lags.Growth(c, lagWindow) == 0
	})
	worstFirst := func(a, b streamConsumer) int {
		return cmp.Or(cmp.Compare(lags[b], lags[a]), cmp.Compare(a.consumer.Name(), b.consumer.Name()))
	}
	for _, c := range slices.SortedFunc(maps.Keys(lags), worstFirst) {
		summary := fmt.Sprintf("is falling behind: its lag has grown by %d to %d messages",
			w.lags.Growth(c, lagWindow), lags[c])
		all = append(all, wiring.PluginCondition{Name: c.findingName(), Condition: diagnosis.Warn(summary,
			"Start its clients, add more of them, or make them faster. If nothing needs it, delete the consumer.")})
	}
	return all
}

// highLags returns the lags above maxConsumerLag.
func (w *warnings) highLags(streams []*stream) map[streamConsumer]uint64 {
	lags := make(map[streamConsumer]uint64)
	keptUp := make(map[*stream]lagCount)
	for _, s := range streams {
		if s.consumers.Count() == 0 {
			continue
		}
		state := s.engine.State()
		if state.Messages <= maxConsumerLag {
			continue
		}
		now := lagCount{w.js.Clock.Now(), state.Last}
		if last, found := w.keptUp[s]; found && !last.outdated(now) {
			keptUp[s] = last
			continue
		}
		before := len(lags)
		addHighLags(lags, s)
		if len(lags) == before {
			keptUp[s] = now
		}
	}
	w.keptUp = keptUp
	return lags
}

func addHighLags(lags map[streamConsumer]uint64, s *stream) {
	for _, c := range s.consumers.Visible() {
		if lag := c.Lag(); lag > maxConsumerLag {
			lags[streamConsumer{s, c}] = lag
		}
	}
}
