package consumer

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// keyLoadTimeout bounds how long an info waits for the keys of the held messages after a restart.
	keyLoadTimeout = time.Second
	// maxShownKey is the number of bytes of a key that an info shows.
	maxShownKey = 256
)

// checkSelection validates the filter, transform and order of a configuration, and reserves their memory. The result
// is nil if it has none of them. The caller closes it.
func (s *Set) checkSelection(config *api.ConsumerConfig, client func() *api.ClientInfo) (*selector.Selector, error) {
	spec := selector.SpecOf(config.Metadata)
	if spec.IsZero() {
		return nil, nil
	}
	if err := s.checkSpecFits(spec, config); err != nil {
		return nil, err
	}
	admitted := selector.New(s.env, spec, selector.AuthorOf(client()))
	if !s.hasFilter(config.Name, spec.Filter) { // a full budget must not refuse a repeated request
		err := admitted.Admit()
		if err != nil {
			return nil, api.ErrConsumerCreate.With(err.Error())
		}
	}
	if err := admitted.Check(); err != nil {
		admitted.Close()
		return nil, api.ErrStreamInvalidConfig.With(err.Error())
	}
	return admitted, nil
}

// admitCopied is checkSelection for a consumer from a snapshot or a migration, whose author is unknown. A selector that
// cannot work is no error here, and stalls the consumer.
func (s *Set) admitCopied(config *api.ConsumerConfig) (*selector.Selector, error) {
	spec := selector.SpecOf(config.Metadata)
	if spec.IsZero() {
		return nil, nil
	}
	err := s.checkSpecFits(spec, config)
	if err != nil {
		return nil, err
	}
	admitted := selector.New(s.env, spec, selector.Author{Account: s.env.Account})
	err = admitted.Admit()
	if err != nil {
		return nil, api.ErrConsumerCreate.With(err.Error())
	}
	return admitted, nil
}

// hasFilter reports whether a consumer of that name exists and applies the filter.
func (s *Set) hasFilter(name, filter string) bool {
	c, err := s.Get(name)
	return err == nil && c.author.Load() != nil && c.Config().Metadata[metakey.Filter] == filter
}

// authorOf returns the author to store with a configuration, or nil if that needs no selector.
func authorOf(admitted *selector.Selector) *selector.Author {
	if admitted == nil {
		return nil
	}
	return new(admitted.Author)
}

// checkSpecFits returns an error if the stream or the ack policy does not allow a spec.
func (s *Set) checkSpecFits(spec selector.Spec, config *api.ConsumerConfig) error {
	switch {
	case spec.Filter != "" && s.stream.Config().Retention == api.WorkQueueRetention:
		return api.ErrStreamInvalidConfig.With(metakey.Filter +
			" is not allowed on a work queue, where no other consumer could take the other messages")
	case spec.OrderBy != "" && config.AckPolicy != api.AckExplicit:
		return api.ErrStreamInvalidConfig.With(metakey.OrderBy + " requires the ack policy explicit")
	}
	return nil
}

// applySelection gives the engine the selector of a configuration, unless it has it. author is nil for none. admitted
// may have the compiled filter, or be nil.
func (c *Consumer) applySelection(config *api.ConsumerConfig, author *selector.Author, admitted *selector.Selector) {
	c.author.Store(author)
	switch spec, old := selector.SpecOf(config.Metadata), c.selector; {
	case author == nil:
		if old != nil {
			c.engine.SetSelector(nil)
		}
		old.Close()
		c.selector = nil
	case old == nil || old.Spec != spec || old.Author != *author:
		c.selector = selector.New(c.env, spec, *author)
		c.selector.WithoutAcks = !c.takesAcks()
		c.selector.Start(func() { c.wake(time.Time{}) }, admitted, old)
		c.engine.SetSelector(c.selector)
		old.Close()
	}
	if c.ctx.Err() != nil { // it has stopped since the update began
		c.selector.Close()
	}
}

// stall retries a failed fetch later: one of unavailable messages, or one of a consumer with a selector, such as
// one whose transform was removed.
func (c *Consumer) stall(err error, now int64) {
	if !c.stalled && c.selector != nil && c.selector.Check() != nil {
		c.stalled = true
		c.env.Log.Warn("A consumer delivers nothing for now", "consumer", c.name, "error", err)
	}
	c.demand.CaughtUp()
	c.wakeAt(now + int64(failurePause))
}

// assignSelected is assignOne for a consumer with a selector. A rejection or a failure has the same effect as one of a
// deliver transform.
func (c *Consumer) assignSelected(d *engine.Delivery, now int64) bool {
	outcome, special := c.selector.Outcome(d.Seq)
	if !special {
		return c.assignOne(d, now)
	}
	ack := engine.Acknowledgement{Seq: d.Seq, Position: d.Position, Attempt: d.Attempts}
	switch {
	case outcome.Failed && !c.takesAcks():
		c.demand.HoldUntil(now + int64(failurePause))
		c.wakeAt(now + int64(failurePause))
	case outcome.TooCostly && c.deadLetters.Load() != nil && c.Config().MaxDeliver > 0:
		c.spare(d.Seq) // its deliveries count, so that it becomes a dead letter
	case outcome.TooCostly:
		ack.Delay = asideDelay
		engine.SetAside(c.engine, ack)
		c.spare(d.Seq)
	case outcome.Failed:
		c.retryFailed(ack, outcome.Detail)
	case outcome.Rejection != "":
		ack.Kind = engine.Term
		ack.Reason = outcome.Rejection
		engine.PassOver(c.engine, ack)
	default:
		return c.assignParts(*d, outcome, now)
	}
	return true
}

// assignParts sends what the consumer's transform has made of a message. All parts go to one client.
func (c *Consumer) assignParts(d engine.Delivery, outcome selector.Outcome, now int64) bool {
	d.Header, d.Payload = outcome.Parts[0].Header, outcome.Parts[0].Payload
	if !c.assignOne(&d, now) {
		return false
	}
	for _, part := range outcome.Parts[1:] {
		d.Header, d.Payload = part.Header, part.Payload
		c.out.AddPart(c.out.Format(&d, c.ackPrefix(), c.Config().HeadersOnly))
	}
	return true
}

// selectionInfo describes a consumer with a selector.
func (c *Consumer) selectionInfo(state engine.ConsumerState) *api.SelectionInfo {
	info := selectionCounts(state)
	if err := cmp.Or(c.selector.Check(), c.selector.Refusal()); err != nil {
		info.Stalled = err.Error()
	} else if seq := c.selector.LastTooCostly(); c.isUnacked(seq) {
		info.Stalled = selector.TooCostly(seq).Error()
	}
	if err := c.selector.Unfunded(); err != nil {
		info.Slowed = metakey.Filter + " is compiled for each use: " + err.Error()
	}
	if !c.selector.Keyed() {
		return info
	}
	if c.engine.HeldBackByBudget() {
		info.Slowed = metakey.OrderBy + " holds back no more messages: the account exceeds budgets.max_memory"
	}
	ctx, cancel := context.WithTimeout(c.ctx, keyLoadTimeout)
	defer cancel()
	b := c.engine.Blockage(ctx)
	if b.Keys == 0 {
		return info
	}
	info.BlockedKeys, info.OldestSeq = b.Keys, b.Seq
	var page storage.Frame
	if _, err := c.engine.Stream().Get(c.ctx, &engine.Lookup{Seq: b.Seq}, &page); err == nil {
		key := c.selector.KeyName(&page.Records[0])
		info.OldestKey = strings.ToValidUTF8(key[:min(len(key), maxShownKey)], "\uFFFD")
		info.OldestTime = time.Unix(0, page.Records[0].Time).UTC()
	}
	return info
}

// isUnacked reports whether the consumer has taken a message from the stream, and is not done with it.
func (c *Consumer) isUnacked(seq uint64) bool {
	next := c.engine.Unacked(seq, 1, func(engine.DeliveryStatus) bool { return true })
	return len(next) > 0 && next[0].Seq == seq
}

// selectionCounts returns the part of the info that every replica knows.
func selectionCounts(state engine.ConsumerState) *api.SelectionInfo {
	return &api.SelectionInfo{PassedOver: state.Skipped, FilterFailures: state.Failures, HeldBack: state.Held}
}

// addSelection completes an info. Clients drop the fields that they do not know, so it also goes into the metadata.
func addSelection(info *api.ConsumerInfo, selection *api.SelectionInfo) {
	config := *info.Config
	config.Metadata = maps.Clone(config.Metadata)
	info.Config, info.Selection = &config, selection
	add := func(name, value string) {
		if value != "" {
			config.Metadata[api.ReportPrefix+name] = value
		}
	}
	spec := selector.SpecOf(config.Metadata)
	if spec.Filter != "" || spec.Transform != "" {
		add("passed_over", strconv.FormatUint(selection.PassedOver, 10))
		add("filter_failures", strconv.FormatUint(selection.FilterFailures, 10))
	}
	if spec.OrderBy != "" {
		add("held_back", strconv.Itoa(selection.HeldBack))
		add("blocked_keys", strconv.Itoa(selection.BlockedKeys))
	}
	if selection.OldestSeq != 0 {
		add(oldestKeyName, selection.OldestKey)
		add("oldest_blocked_seq", strconv.FormatUint(selection.OldestSeq, 10))
	}
	if !selection.OldestTime.IsZero() {
		add("oldest_blocked_time", selection.OldestTime.Format(time.RFC3339Nano))
	}
	add("stalled", selection.Stalled)
	add("slowed", selection.Slowed)
}

const oldestKeyName = "oldest_blocked_key"

// RemoveHeaderKey removes the value of a message's header from a result of [Consumer.Info]. Monitoring shows subjects,
// but no content of messages.
func RemoveHeaderKey(info *api.ConsumerInfo) {
	if info.Selection != nil && selector.SpecOf(info.Config.Metadata).OrdersByHeader() {
		info.Selection.OldestKey = ""
		delete(info.Config.Metadata, api.ReportPrefix+oldestKeyName) // addSelection has copied the map
	}
}
