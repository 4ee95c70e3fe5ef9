package stan

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// completeChannel adds what the Raft log knows of the current channel: the messages that the node had not yet written
// to its store, and the subscriptions. It returns the channel's last sequence.
func (r *reader) completeChannel(ctx context.Context, last uint64) (uint64, error) {
	c := r.raft.channels[r.channel]
	if c == nil {
		return last, nil
	}
	delete(r.raft.channels, r.channel)
	if c.first > 0 {
		last = max(last, c.first-1) // the earlier ones had expired
	}
	for _, batch := range c.batches {
		if batch.last <= last {
			continue
		}
		records, err := r.raft.messages(batch.extent)
		if err != nil {
			return 0, err
		}
		for _, record := range records {
			m, err := decodeMessage(record)
			if err == nil && m.Sequence == last+1 {
				last, err = m.Sequence, r.addMessage(ctx, m)
			}
			if err != nil {
				return 0, err
			}
		}
	}
	if last < c.last {
		return 0, fmt.Errorf("this node lacks message %d of channel %q, which ends at %d: import another node",
			last+1, r.channel, c.last)
	}
	for _, sub := range c.subscriptions() {
		r.addSubscription(sub)
	}
	return last, nil
}

// completeNode adds the clients, and the channels that only the Raft log has.
func (r *reader) completeNode(ctx context.Context) error {
	for _, id := range slices.Sorted(maps.Keys(r.raft.clients)) {
		r.addClient(r.raft.clients[id])
	}
	for _, name := range slices.Sorted(maps.Keys(r.raft.channels)) {
		if err := r.beginChannel(ctx, name); err != nil {
			return err
		}
		if err := r.endChannel(ctx, 0); err != nil {
			return err
		}
	}
	return r.raft.checkUnchanged()
}
