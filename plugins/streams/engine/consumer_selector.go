package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/sdk/storage"
)

// Selector decides by their content which messages a consumer delivers, and in which order. Its methods are called
// without the stream's lock, one at a time, and may see a message more than once. After an error nothing is delivered.
type Selector interface {
	// Select sets the verdicts, which are zero at first, of the first n records. It may stop early to limit its time,
	// but not before the first record.
	Select(ctx context.Context, records []storage.Record, verdicts []Verdict) (n int, err error)
	// Keyed reports whether any message may have a key. Keys count only with AckExplicit.
	Keyed() bool
	// SetKeys is Select for a caller that needs only the keys, and those of all records.
	SetKeys(ctx context.Context, records []storage.Record, verdicts []Verdict) error
}

// Verdict is what a [Selector] says about one message.
type Verdict struct {
	// Skip passes over the message. If it was delivered before, it counts as acknowledged.
	Skip bool
	// Failed says that the message is skipped because it could not be examined.
	Failed bool
	// Key, unless 0, stands for the message's key. The message is not delivered while an earlier one with the same key
	// is pending or held back.
	Key uint64
}

// MaxHeld is the number of messages that a consumer holds back at most. It then looks at no new ones.
const MaxHeld = 1 << 17

// errNoSelector is returned by Fetch until a consumer with ConsumerSettings.Selective has its selector.
var errNoSelector = errors.New("the consumer has no selector")

// selection is the state of a consumer that has a selector or held messages. It is not stored.
type selection struct {
	selector  Selector
	keyed     bool
	maxHeld   int
	full      bool     // the last fetch stopped at the limit of held messages
	lookahead int      // how many more new messages a fetch reads than it may deliver
	counted   uint64   // skipped messages up to here were counted, and are not again after a Return
	newest    []uint64 // the new messages that the last fetch delivered
	releases  releaseLog
}

// SetSelector replaces the selector, which may be nil. It is not stored, so a frontend sets it whenever it starts to
// serve the consumer. Messages that the consumer has passed over are not considered again.
func (c *Consumer) SetSelector(selector Selector) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.selection.selector = selector
	c.selection.keyed = selector != nil && selector.Keyed() && c.settings.Ack == AckExplicit
	if c.selection.keyed {
		c.live.setActiveLocked(false)
	}
	c.acks.ForgetKeys()
	c.cursor.epoch++
	c.cursor.notifyLocked()
}

// selectsLocked reports whether fetches take the way of consumer_select.go.
func (c *Consumer) selectsLocked() bool {
	return c.settings.Selective || c.selection.selector != nil || c.acks.NumHeld() > 0
}

// Blockage describes the keys whose pending message holds back others.
type Blockage struct {
	Keys int
	Seq  uint64 // the lowest of those pending messages, or 0
}

// Blockage reports the blocked keys. After a restart or a change of leader it first reads the keys of the pending and
// held messages, and counts only those that it could read before ctx ended.
func (c *Consumer) Blockage(ctx context.Context) Blockage {
	c.fetchMu.Lock()
	defer c.fetchMu.Unlock()
	for more := true; more && ctx.Err() == nil; {
		f := selectiveFetch{consumer: c, page: new(Page)}
		err := f.run(ctx)
		more = err == nil && f.keysOnly
	}
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	keys, oldest := c.acks.Blocked()
	return Blockage{Keys: keys, Seq: oldest}
}

// heldMayGoLocked reports whether a fetch could deliver a held message, or hold back another after it has run out of
// room.
func (c *Consumer) heldMayGoLocked() bool {
	hasRoomAgain := c.selection.full && c.acks.NumHeld() < c.heldLimitLocked()
	return (c.acks.NumReady() > 0 || hasRoomAgain) && c.windowLocked() > 0
}

// takeBackLocked prepares the Return of seqs, and reports whether they are the newest deliveries. It then moves the
// consumer back to the last of them, over the messages that it has skipped since, so that they can be rewound.
func (c *Consumer) takeBackLocked(seqs []uint64) bool {
	newest, delivered := c.selection.newest, c.acks.Delivered()
	kept, last := len(newest)-len(seqs), seqs[len(seqs)-1]
	if kept < 0 || !slices.Equal(newest[kept:], seqs) || last > delivered.Stream ||
		uint64(len(seqs)) > delivered.Consumer || last != delivered.Stream && c.settings.Ack != AckNone {
		return false
	}
	c.selection.newest = newest[:kept]
	c.acks.RetreatTo(last)
	return true
}

// releaseLog remembers the keys whose release is not committed yet. The next message of such a key is not sent before
// that commit: after a crash its predecessor would be redelivered, and so come after it. The commit is not synced,
// which would double the cost of a message with random keys and limit a single key to the disk's rate of syncs.
type releaseLog struct {
	serials map[ackstate.Key]uint64 // of the write batch that has the key's last release
	queue   []keyRelease            // by serial
}

type keyRelease struct {
	key    ackstate.Key
	serial uint64
}

// noteReleasesLocked moves the released keys from the acknowledgement state to the release log.
func (c *Consumer) noteReleasesLocked() {
	s, l := c.stream, &c.selection.releases
	released := c.acks.TakeReleased()
	if len(released) == 0 || s.replica != nil || c.settings.Volatile { // a replica commits before every delivery
		return
	}
	for completed := s.writer.queue.Completed(); len(l.queue) > 0 && l.queue[0].serial <= completed; {
		if oldest := l.queue[0]; l.serials[oldest.key] == oldest.serial {
			delete(l.serials, oldest.key)
		}
		l.queue = l.queue[1:]
	}
	if l.serials == nil {
		l.serials = make(map[ackstate.Key]uint64)
	}
	for _, key := range released {
		l.serials[key] = s.writer.serial + 1
		l.queue = append(l.queue, keyRelease{key, s.writer.serial + 1})
	}
}
