package online

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file compares a stream on Trellis with its copy on nats-server, and with what it was at the plan.

const (
	// settleTime is how long the two sides may differ. A cluster repeats the assignment of a consumer after 5 s.
	settleTime = 12 * time.Second
	// expirySlack is how much earlier than on this machine's clock a message may expire on a server.
	expirySlack = 2 * clockSkew
	// highestSequence is the last one that Trellis gives a message. It reports a consumer with a later start there.
	highestSequence = 1<<63 - 1<<32 - 1
)

// view is a stream with the consumers that move, as one side has described it.
type view struct {
	stream    *streamInfo
	consumers []*consumerInfo
}

func (s *backStream) look(ctx context.Context, side *client) (view, error) {
	stream, err := side.info(ctx, s.name)
	if err != nil {
		return view{}, err
	}
	consumers, err := side.consumers(ctx, stream)
	return view{stream, slices.DeleteFunc(consumers, s.back.servesMovingStream)}, err
}

// consumer returns the one with a name, or nil.
func (v view) consumer(name string) *consumerInfo {
	i, found := slices.BinarySearchFunc(v.consumers, name, func(i *consumerInfo, name string) int {
		return strings.Compare(i.Name, name)
	})
	if !found {
		return nil
	}
	return v.consumers[i]
}

// difference says how a stream differs from what it should be.
type difference struct{ text string }

func (d *difference) Error() string { return d.text }

func differentf(format string, args ...any) error { return &difference{fmt.Sprintf(format, args...)} }

// changed returns the error for a stream that differs from what it was at the plan.
func changed(how error) error {
	return finalf("it has changed on Trellis meanwhile (%v): stop all applications that use it", how)
}

// compareExisting compares a stream that nats-server had before this command. Its error may be a [difference].
func (s *backStream) compareExisting(ctx context.Context, found view) error {
	if err := s.compareStates(ctx, s.original, found); err != nil {
		return err
	}
	want := *s.config
	if found.stream.config.Metadata[metakey.Origin] != "" {
		want = s.closedConfig()
	}
	if err := s.compareConfigs(want, found); err != nil {
		return err
	}
	return s.compareMessages(ctx)
}

// verify compares the messages of a stream that this command has copied. The plan has compared those of the others.
func (s *backStream) verify(ctx context.Context) error {
	if s.written == nil {
		return nil
	}
	if err := s.confirm(ctx); err != nil {
		return err
	}
	return s.persist(ctx, func(ctx context.Context) error {
		equal, err := s.hasChecksum(ctx)
		if err != nil || equal {
			return err
		}
		err = s.compareMessages(ctx)
		if errors.As(err, new(*difference)) {
			return finalf("its copy on nats-server differs: %v", err)
		}
		return err
	})
}

// hasChecksum reports whether the copy has the messages that were restored. That spares Trellis a second snapshot. It
// does not try for a stream that has lost messages to their age since.
func (s *backStream) hasChecksum(ctx context.Context) (bool, error) {
	copied, err := s.account.to.info(ctx, s.name)
	if err != nil || copied.State.Messages != s.written.Messages {
		return false, err
	}
	var read transfer.Checksum
	err = s.inBulk(ctx, func() error {
		return s.account.to.scan(ctx, s.name, func(item *archive.Item) {
			m := messageOf(item)
			read.Add(m)
			s.back.migration.compared.add(m)
		})
	})
	return read == *s.written, err
}

// confirm checks that the original is as it was planned, and waits until the copy agrees with it.
func (s *backStream) confirm(ctx context.Context) error {
	_, err := s.awaitEqual(ctx)
	return err
}

// awaitEqual is confirm, and returns the copy as its leader has described it.
func (s *backStream) awaitEqual(ctx context.Context) (*streamInfo, error) {
	var copied view
	var differsSince time.Time
	err := s.persist(ctx, func(ctx context.Context) error {
		original, err := s.checkUnchanged(ctx)
		if err != nil {
			return err
		}
		copied, err = s.look(ctx, s.account.to)
		if err != nil {
			return err
		}
		if err := errors.Join(s.checkReplicas(copied), s.checkLinks(copied.stream)); err != nil {
			return err
		}
		err = s.compareStates(ctx, original, copied)
		if !errors.As(err, new(*difference)) {
			return err
		}
		if differsSince.IsZero() {
			differsSince = time.Now()
		}
		err = fmt.Errorf("its copy on nats-server differs: %w", err)
		if time.Since(differsSince) > settleTime {
			return finalError{err}
		}
		return err
	})
	return copied.stream, err
}

// checkUnchanged returns the original as it is now.
func (s *backStream) checkUnchanged(ctx context.Context) (view, error) {
	now, err := s.look(ctx, s.account.from)
	if errors.Is(err, api.ErrStreamNotFound) {
		return now, changed(differentf("it was deleted"))
	}
	if err != nil {
		return now, err
	}
	before := s.original.stream
	switch is, was := &now.stream.State, &before.State; {
	case now.stream.origin() != before.origin():
		err = differentf("it was created again")
	case is.LastSeq != was.LastSeq:
		err = differentf("the last sequence is %d, not %d", is.LastSeq, was.LastSeq)
	case is.Messages != was.Messages && !s.expires(): // otherwise, the comparison with the copy tells
		err = differentf("it has %d messages, not %d", is.Messages, was.Messages)
	default:
		err = cmp.Or(s.compareConfigs(before.config, now), s.compareConsumers(s.original, now))
	}
	if err != nil {
		return now, changed(err)
	}
	return now, nil
}

// expires reports whether a server may remove messages of the stream by itself.
func (s *backStream) expires() bool {
	return s.config.MaxAge > 0 || s.config.AllowMsgTTL || s.firstNeeded > 0
}

// compareStates compares the sequences and counts of an original and its copy, and their consumers.
func (s *backStream) compareStates(ctx context.Context, original, copied view) error {
	want, got := original.stream, copied.stream
	skipsAhead := s.config.Mirror != nil && got.State.LastSeq > want.State.LastSeq // over what its upstream lacks
	sameStart := got.first() == want.first() || got.State.Messages == 0
	sameMessages := sameStart && got.State.Messages == want.State.Messages
	switch {
	case got.State.LastSeq != want.State.LastSeq && !skipsAhead:
		return differentf("the last sequence is %d, not %d", got.State.LastSeq, want.State.LastSeq)
	case sameMessages, s.areExpiring(want, got), s.areExpiring(got, want):
	case s.expires():
		if err := s.compareMessages(ctx); err != nil {
			return err
		}
	default:
		return differentf("it has %d messages from sequence %d on, not %d from %d on",
			got.State.Messages, got.first(), want.State.Messages, want.first())
	}
	if err := s.compareConsumers(original, copied); err != nil {
		return err
	}
	if !sameMessages || s.isFirstDue(want) { // the two sides count at different moments
		return nil
	}
	return comparePending(original, copied)
}

// comparePending compares how many messages the same consumers on two sides have yet to deliver.
func comparePending(original, copied view) error {
	for _, w := range original.consumers {
		switch metadata := w.config.Metadata; {
		case w.selectsLast(): // after a restore, nats-server counts one message for each subject, but delivers all
			continue
		case metadata[metakey.Filter] != "", metadata[metakey.Transform] != "": // Trellis reports an upper bound
			continue
		case w.servesLink(): // a reset makes its unacknowledged messages pending
			continue
		}
		want := w.NumPending - min(w.NumPending, uint64(w.heldBack()))
		if got := copied.consumer(w.Name).NumPending; got != want {
			return differentf("consumer %q has %d messages pending, not %d", w.Name, got, want)
		}
	}
	return nil
}

// isFirstDue reports whether the first message of one side is about to reach max_age, or has reached it.
func (s *backStream) isFirstDue(side *streamInfo) bool {
	age := time.Since(side.State.FirstTime) + expirySlack
	return s.config.MaxAge > 0 && side.State.Messages > 0 && age > s.config.MaxAge
}

// areExpiring reports whether one side has only those messages more than the other that have reached max_age.
func (s *backStream) areExpiring(behind, ahead *streamInfo) bool {
	more := behind.State.Messages - ahead.State.Messages
	return s.isFirstDue(ahead) && ahead.first() > behind.first() && more <= ahead.first()-behind.first()
}

// compareConsumers compares the positions of two sets of consumers.
func (s *backStream) compareConsumers(want, got view) error {
	for _, i := range got.consumers {
		if want.consumer(i.Name) == nil {
			return differentf("it has the further consumer %q", i.Name)
		}
	}
	first := max(want.stream.first(), got.stream.first())
	sameMessages := want.stream.State.Messages == got.stream.State.Messages
	for _, w := range want.consumers {
		g := got.consumer(w.Name)
		if g == nil {
			return differentf("it lacks the consumer %q", w.Name)
		}
		a, b := positionOf(w, first), positionOf(g, first)
		lostPending := !sameMessages && (s.config.AllowMsgTTL || min(w.AckFloor.Stream, g.AckFloor.Stream) < first-1)
		if lostPending { // messages may have expired on one side while they were unacknowledged
			a.floor, a.unacknowledged = b.floor, b.unacknowledged
		}
		if w.servesLink() && a.overlaps(b) {
			continue
		}
		if a != b {
			return differentf("consumer %q has %s, not %s", w.Name, b, a)
		}
	}
	return nil
}

// position is how far a consumer has come.
type position struct {
	deliveries, delivered, floor uint64
	unacknowledged               int
}

// positionOf returns that of a consumer whose stream begins at a sequence. Servers step over removed messages at
// different moments.
func positionOf(i *consumerInfo, first uint64) position {
	p := position{deliveries: i.Delivered.Consumer, delivered: min(max(i.Delivered.Stream, first-1), highestSequence)}
	if unacknowledged := i.NumAckPending + i.heldBack(); unacknowledged > 0 {
		p.floor, p.unacknowledged = max(i.AckFloor.Stream, first-1), unacknowledged
	}
	return p
}

// overlaps reports whether neither of two consumers has acknowledged a message that the other has not delivered. That
// is all that two states of a link's consumer have in common. A reset forgets its deliveries, and moves it back to its
// floor. The link then acknowledges by itself what it has stored.
func (p position) overlaps(other position) bool {
	return p.acknowledged() <= other.delivered && other.acknowledged() <= p.delivered
}

// acknowledged returns the sequence up to which the consumer has finished all messages.
func (p position) acknowledged() uint64 {
	if p.unacknowledged > 0 {
		return p.floor
	}
	return p.delivered
}

func (p position) String() string {
	return fmt.Sprintf("%d deliveries up to sequence %d with %d unacknowledged above %d",
		p.deliveries, p.delivered, p.unacknowledged, p.floor)
}

// compareConfigs compares the settings of a stream with some that are wanted, and those of its consumers with the
// planned ones.
func (s *backStream) compareConfigs(want api.StreamConfig, got view) error {
	config := got.stream.config
	config.Metadata, want.Metadata = userMetadata(config.Metadata), userMetadata(want.Metadata)
	config.MirrorDirect = want.MirrorDirect // nats-server takes it from the upstream
	if name := differingField(&want, &config); name != "" {
		return differentf("its setting %s differs", name)
	}
	for _, i := range got.consumers {
		planned := s.original.consumer(i.Name)
		if planned == nil {
			continue
		}
		if name := differingField(new(s.consumerConfig(planned.config)), new(s.consumerConfig(i.config))); name != "" {
			return differentf("the setting %s of consumer %q differs", name, i.Name)
		}
	}
	return nil
}

// differingField returns the name of a JSON field in which two configurations differ, or "".
func differingField(a, b any) string {
	var fields [2]map[string]json.RawMessage
	for i, config := range []any{a, b} {
		text, err := json.Marshal(config)
		if err != nil || json.Unmarshal(text, &fields[i]) != nil {
			return "that cannot be encoded"
		}
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(fields[0])), maps.Keys(fields[1]))
	slices.Sort(names)
	for _, name := range names {
		if !bytes.Equal(fields[0][name], fields[1][name]) {
			return name
		}
	}
	return ""
}
