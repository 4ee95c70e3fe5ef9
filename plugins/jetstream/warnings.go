package jetstream

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/trend"
	"github.com/trellismq/trellis/internal/plugin/wiring"
	"github.com/trellismq/trellis/internal/streams/doctor"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
)

// These are the thresholds of deploy/prometheus/alerts.yml.
const (
	storageNearLimit = 0.85
	maxConsumerLag   = 10_000
	lagWindow        = 10 * time.Minute
)

// warnings finds the storage limits that are nearly reached, and the consumers that make no progress. It waits for no
// consumer's goroutine.
type warnings struct {
	js     *JetStream
	server string
	lags   trend.Levels[streamConsumer]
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
	return slices.Concat(w.nearLimits(), redeliveryLoops(streams), w.growingLags(streams))
}

// nearLimits leaves out a limit that is exceeded, because the health check reports that.
func (w *warnings) nearLimits() (all []wiring.PluginCondition) {
	for _, storage := range []api.Storage{api.FileStorage, api.MemoryStorage} {
		used, limit := w.js.localBytes(storage), w.js.storageLimit(storage)
		if limit <= 0 || used > limit || float64(used) <= storageNearLimit*float64(limit) {
			continue
		}
		summary := fmt.Sprintf("uses %d%% of %s: %s of %s", int(100*float64(used)/float64(limit)),
			storageLongOption(storage), bytesize.Format(uint64(used)), bytesize.Format(uint64(limit)))
		c := diagnosis.Warn(summary, "At the limit, its streams refuse messages. "+storageAdvice(storage))
		all = append(all, wiring.PluginCondition{Name: doctor.ServerName(w.server), Condition: c})
	}
	return all
}

func redeliveryLoops(streams []*stream) (all []wiring.PluginCondition) {
	const advice = "Correct the client that fails on it, or skip it in the console, as a user of the account. " +
		"`max_deliver` limits how often the consumer tries a message. With `" + metakey.DeadLetter + "` in its " +
		"metadata, it then copies the message to that subject as a dead letter, so that you can look at it later."
	for _, s := range streams {
		for _, c := range s.consumers.Visible() {
			m, found := c.RedeliveryLoop()
			if !found {
				continue
			}
			summary := fmt.Sprintf("has delivered one message %d times without an acknowledgement: sequence %d",
				m.Deliveries, m.Seq)
			name := streamConsumer{s, c}.findingName()
			all = append(all, wiring.PluginCondition{Name: name, Condition: diagnosis.Warn(summary, advice)})
		}
	}
	return all
}

func (w *warnings) growingLags(streams []*stream) (all []wiring.PluginCondition) {
	lags := w.highLags(streams)
	w.lags.Observe(w.js.Clock.Now(), lags)
	maps.DeleteFunc(lags, func(c streamConsumer, _ uint64) bool {
		return w.lags.Lasted(c) < doctor.LagPatience || w.lags.Growth(c, lagWindow) == 0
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
