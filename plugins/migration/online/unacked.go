package online

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// A consumer's info counts its unacknowledged messages, and only a snapshot of its stream has their sequences. In the
// older form of a snapshot they follow all messages. So they are read while the consumers are paused and the stream
// still takes writes. A paused consumer's set can only shrink, which makes an earlier reading safe. It is read again
// during the pause of writes only if acknowledgements have arrived since, and only for a short time.

const (
	// rereadTime bounds the reading of a snapshot while no side takes writes.
	rereadTime = 2 * time.Second
	// sequenceBytes is the most that a sequence takes in a request.
	sequenceBytes = 21
)

// unackedList is what a snapshot has shown of a consumer.
type unackedList struct {
	transfer.Unacked
	info *consumerInfo // older than the snapshot
}

// hasGaps reports whether a consumer may have acknowledged a message above its ack floor that its stream still has.
func (c *streamCopy) hasGaps(i *consumerInfo) bool {
	retention := c.original.config.Retention
	switch {
	case i.config.AckPolicy != api.AckExplicit, retention == api.WorkQueueRetention:
		return false
	case i.config.MaxDeliver == 1 && retention == api.InterestRetention:
		return false // a snapshot of nats-server does not tell a message that was given up from an acknowledged one
	case i.config.Metadata[metakey.OrderBy] != "": // its held messages are not counted
		return i.Delivered.Stream > i.AckFloor.Stream
	}
	return i.NumAckPending > 0 && i.Delivered.Consumer > i.AckFloor.Consumer+uint64(i.NumAckPending)
}

// listOf returns a list that has all of a consumer's unacknowledged messages, or nil.
func (c *streamCopy) listOf(i *consumerInfo) *unackedList {
	list := c.unacked[i.Name]
	if list == nil || !list.info.Created.Equal(i.Created) {
		return nil
	}
	before := list.info.Delivered
	if before.Consumer != i.Delivered.Consumer || before.Stream != i.Delivered.Stream {
		return nil
	}
	return list
}

// needsList reports whether a snapshot would tell more about a consumer than is known.
func (c *streamCopy) needsList(i *consumerInfo) bool {
	list := c.listOf(i)
	return c.hasGaps(i) && (list == nil || list.info.NumAckPending != i.NumAckPending)
}

// readUnacked lists the unacknowledged messages of the consumers that need it, within a time. A failure costs only
// redeliveries, which warnOfRepeats reports.
func (c *streamCopy) readUnacked(ctx context.Context, consumers []*consumerInfo, limit time.Duration) {
	wanted := make(map[string]*consumerInfo)
	for _, i := range consumers {
		if c.needsList(i) {
			wanted[i.Name] = i
		}
	}
	if len(wanted) == 0 || c.unlistable != nil {
		return
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errors.New("the stream's snapshot has taken too long"))
	defer cancel()
	for item, err := range c.account.from.snapshot(ctx, c.name, true) {
		if err != nil {
			c.unlistable = err
			return
		}
		if item.Kind != archive.Consumer || wanted[item.Name] == nil {
			continue
		}
		if list := decodeUnacked(item.Document, wanted[item.Name]); list != nil {
			put(&c.unacked, item.Name, list)
		}
		delete(wanted, item.Name)
		if len(wanted) == 0 {
			return
		}
	}
}

// decodeUnacked returns nil unless a consumer's document shows the deliveries that its info counts. The snapshot of a
// cluster may come from a replica that lags.
func decodeUnacked(document []byte, info *consumerInfo) *unackedList {
	var c struct {
		State struct {
			Delivered   api.SequencePair           `json:"delivered"`
			Pending     map[uint64]json.RawMessage `json:"pending"`
			Redelivered map[uint64]json.RawMessage `json:"redelivered"` // also those that were given up
			Held        map[uint64]json.RawMessage `json:"trellis_held"`
		} `json:"state"`
	}
	if json.Unmarshal(document, &c) != nil || c.State.Delivered.Consumer != info.Delivered.Consumer {
		return nil
	}
	delivered := make(map[uint64]json.RawMessage)
	maps.Copy(delivered, c.State.Pending)
	maps.Copy(delivered, c.State.Redelivered)
	maps.DeleteFunc(delivered, func(seq uint64, _ json.RawMessage) bool { return c.State.Held[seq] != nil })
	return &unackedList{info: info, Unacked: transfer.Unacked{
		Delivered: slices.Sorted(maps.Keys(delivered)), Held: slices.Sorted(maps.Keys(c.State.Held)),
	}}
}

// unackedOf returns what the new side is told of a consumer's unacknowledged messages, or nil.
func (c *streamCopy) unackedOf(i *consumerInfo) *transfer.Unacked {
	list := c.listOf(i)
	if list == nil || !c.hasGaps(i) {
		return nil
	}
	aboveFloor := func(sorted []uint64) []uint64 {
		first, _ := slices.BinarySearch(sorted, i.AckFloor.Stream+1)
		return sorted[first:]
	}
	unacked := &transfer.Unacked{Delivered: aboveFloor(list.Delivered), Held: aboveFloor(list.Held)}
	isIncomplete := len(unacked.Delivered)+len(unacked.Held) < i.NumAckPending
	if isIncomplete || requestSize(unacked) > int(c.account.to.conn.MaxPayload())/2 {
		return nil
	}
	return unacked
}

// requestSize returns about how many bytes a list, which may be nil, takes in a request.
func requestSize(unacked *transfer.Unacked) int {
	if unacked == nil {
		return 0
	}
	return (len(unacked.Delivered) + len(unacked.Held)) * sequenceBytes
}

// warnOfRepeats names the consumers whose acknowledgements above the floor have not all been copied.
func (c *streamCopy) warnOfRepeats() {
	var names []string
	for _, i := range c.consumers {
		if c.hasGaps(i) && (c.needsList(i) || c.unackedOf(i) == nil) {
			names = append(names, i.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	reason := "their unacknowledged messages have changed during the cutover, or are too many for max_payload"
	if c.unlistable != nil {
		reason = c.unlistable.Error()
	}
	c.account.migration.warn("%s: the consumers %q may deliver acknowledged messages again: %s", c, names, reason)
}
