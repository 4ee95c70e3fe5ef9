package online

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// consumerOverhead is about what a request takes for a consumer besides its configuration, in bytes.
const consumerOverhead = 512

// migrated returns the consumer as the new side is to have it.
func (i *consumerInfo) migrated() *api.ConsumerInfo {
	config := i.config
	config.Metadata = ownMetadata(config.Metadata)
	if i.pausedByMigration {
		config.PauseUntil = originalDeadline(config.PauseUntil)
	}
	return &api.ConsumerInfo{
		Name: i.Name, Created: i.Created, Config: &config,
		Delivered: i.Delivered, AckFloor: i.AckFloor, NumAckPending: i.NumAckPending,
		NumRedelivered: i.NumRedelivered, NumPending: i.NumPending,
	}
}

// needsWholeCopy reports whether the new side checks the consumer's start against its number of pending messages.
func (i *consumerInfo) needsWholeCopy() bool {
	policy := i.config.DeliverPolicy
	return policy == api.DeliverLastPerSubject || policy == api.DeliverByStartTime && i.Delivered.Stream == 0
}

// inGroups divides consumers into groups that fit a request. There is at least one group. unacked has the lists that
// go with some of them, by name.
func (a *account) inGroups(consumers []*consumerInfo, unacked map[string]*transfer.Unacked) [][]*consumerInfo {
	groups, size := [][]*consumerInfo{nil}, 0
	for _, info := range consumers {
		needed := len(info.Raw) + consumerOverhead + requestSize(unacked[info.Name])
		if size > 0 && size+needed > int(a.to.conn.MaxPayload())/2 {
			groups, size = append(groups, nil), 0
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], info)
		size += needed
	}
	return groups
}

// checkConsumers fails if the state of some consumers cannot be derived from their infos.
func (c *streamCopy) checkConsumers(ctx context.Context, consumers []*consumerInfo) error {
	if err := c.checkGivenUp(ctx, consumers); err != nil {
		return err
	}
	return c.checkSelections(ctx, consumers)
}

// checkConsumers checks the present consumers of the account's streams.
func (a *account) checkConsumers(ctx context.Context) error {
	return eachCopy(a.sorted(), func(c *streamCopy) error {
		if c.opened {
			return nil
		}
		consumers, err := a.from.consumers(ctx, c.original)
		if err != nil {
			return err
		}
		if err := c.checkFilters(ctx, consumers); err != nil { // too slow to repeat while writes pause
			return err
		}
		c.readUnacked(ctx, consumers, a.migration.options.MaxPause)
		return c.checkConsumers(ctx, consumers)
	})
}

// prepareEarly shortens the pause: it copies the consumers of the streams in which all are paused and have nothing
// pending, and then the messages that have arrived meanwhile.
func (m *Migration) prepareEarly(ctx context.Context) error {
	t, err := m.currentTopology(ctx)
	if err != nil {
		return err
	}
	err = eachCopy(t.streams, func(c *streamCopy) error {
		a, linked := c.account, slices.ContainsFunc(t.links, func(l *link) bool { return l.upstream == c })
		if !a.canPause || c.opened || !c.attached || c.prepared || linked || len(c.original.config.Origins()) > 0 {
			return nil
		}
		consumers, err := a.from.consumers(ctx, c.original)
		mayMove := func(i *consumerInfo) bool {
			return !i.pausedByMigration || i.NumAckPending > 0 || i.Delivered.Stream > c.state.Last ||
				i.needsWholeCopy()
		}
		if err != nil || len(consumers) != c.original.State.Consumers || slices.ContainsFunc(consumers, mayMove) {
			return err
		}
		c.consumers = consumers
		err = c.prepare(ctx, nil)
		c.prepared, c.preparedCount = err == nil, len(consumers)
		return err
	})
	return errors.Join(err, each(m.accounts, func(a *account) error { return a.catchUp(ctx) }))
}

// prepare gives the copy its consumers and the offsets of its sources.
func (c *streamCopy) prepare(ctx context.Context, links []*link) error {
	if c.opened || c.prepared && c.state.Consumers == c.preparedCount {
		return nil
	}
	request, consumers := c.linkRequest(links)
	request.Settled = c.settled(c.consumers)
	if err := c.checkConsumers(ctx, c.consumers); err != nil {
		return err
	}
	if len(consumers)+len(request.Followers)+len(c.original.config.Sources)+c.state.Consumers == 0 {
		return nil
	}
	c.readUnacked(ctx, consumers, min(rereadTime, c.account.migration.options.MaxPause/4))
	unacked := make(map[string]*transfer.Unacked)
	for _, info := range consumers {
		unacked[info.Name] = c.unackedOf(info)
	}
	want := c.state
	want.Consumers = len(request.Followers)
	for _, group := range c.account.inGroups(consumers, unacked) {
		for _, info := range group {
			if info.unsupported != nil {
				return finalf("consumer %q: %w", info.Name, info.unsupported)
			}
			request.Consumers = append(request.Consumers, info.migrated())
			if list := unacked[info.Name]; list != nil {
				put(&request.Unacked, info.Name, list)
			}
		}
		want.Consumers += len(group)
		response, err := c.request(ctx, transfer.Prepare, request)
		if errors.Is(err, api.ErrInvalidJSON) && request.Unacked != nil {
			c.unacked = nil
			c.unlistable = errors.New("the new side is older than Trellis 0.13")
			request.Unacked = nil
			response, err = c.request(ctx, transfer.Prepare, request)
		}
		if err == nil && response.State != want {
			err = errOvertaken
		}
		if err != nil {
			c.attached = false
			return err
		}
		request = &transfer.PrepareRequest{Settled: request.Settled}
	}
	c.state = want
	return nil
}

// linkRequest returns what concerns the stream's mirrors and sources, and the consumers that do not belong to them.
func (c *streamCopy) linkRequest(links []*link) (*transfer.PrepareRequest, []*consumerInfo) {
	request := &transfer.PrepareRequest{Replace: true, Offsets: make(map[int]uint64)}
	consumers := slices.Clone(c.consumers)
	for _, l := range links {
		if l.follower == c && !l.isMirror() {
			request.Offsets[l.index] = l.offset
		}
		if l.upstream != c || l.origin.Consumer != nil {
			continue
		}
		consumers = slices.DeleteFunc(consumers, l.ownsConsumer)
		if c.original.config.Retention == api.LimitsRetention {
			continue
		}
		follower := transfer.Follower{Stream: l.follower.name, Origin: *l.origin, Mirror: l.isMirror(), Seq: l.offset}
		if l.follower.account != c.account {
			follower.Account = l.follower.account.newName
		}
		for _, info := range c.consumers {
			if l.ownsConsumer(info) { // what it has not acknowledged yet must still be released
				follower.Seq = min(follower.Seq, info.AckFloor.Stream)
			}
		}
		request.Followers = append(request.Followers, follower)
	}
	return request, consumers
}

// identifyTarget learns the name that the copy's account has on the new side.
func (c *streamCopy) identifyTarget(ctx context.Context) error {
	if c.account.newName != "" {
		return nil
	}
	response, err := c.request(ctx, transfer.Write, nil)
	if err == nil && response.Account == "" {
		return finalf("%s: it copies a stream of another account, which needs a later Trellis on the new side", c)
	}
	c.account.newName = response.Account
	return err
}
