package consumer

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/transfer"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// maxMigratedPending is the most messages that a migrated consumer gets as pending.
const maxMigratedPending = 1 << 16

// clientsMoveTime is how long a migrated consumer waits for its first client before its inactive threshold starts.
const clientsMoveTime = 24 * time.Hour

// ResolveMigrated completes and checks the configuration of a consumer from another system.
func ResolveMigrated(log *slog.Logger, config *api.ConsumerConfig, rules *api.ConsumerPlace) error {
	if !api.ValidName(config.Name) || len(config.Name) > maxNameLength || config.Direct {
		return api.ErrConsumerCreate.With("the consumer has an invalid name, or is direct")
	}
	if config.Replicas > max(rules.Stream.Replicas, 1) { // the stream has fewer replicas than it had
		config.Replicas = 0
	}
	return resolveConfig(log, config, rules, false)
}

// CheckMigrated resolves the consumers that are to be added to a closed copy, and returns an error unless the limits
// have room for them and for so many downstreams. With replace, the stored ones do not count.
func (s *Set) CheckMigrated(added []*api.ConsumerInfo, downstreams int, replace bool) error {
	byName := make(map[string]*api.ConsumerConfig)
	if !replace {
		byName = s.storedConfigs()
	}
	for _, from := range added {
		config := from.Config
		config.Name = from.Name
		err := ResolveMigrated(s.env.Log, config, s.stream.ConsumerRules(config.Replicas))
		if err != nil {
			return About(from.Name, err)
		}
		admitted, err := s.admitCopied(config)
		if err != nil {
			return About(from.Name, err)
		}
		defer admitted.Close() // all of them must fit together
		byName[from.Name] = config
	}
	configs := slices.Repeat([]*api.ConsumerConfig{{Sourcing: true}}, downstreams)
	return CheckTogether(s.stream, slices.AppendSeq(configs, maps.Values(byName)))
}

// storedConfigs returns, by name, the readable configurations of the engine's consumers.
func (s *Set) storedConfigs() map[string]*api.ConsumerConfig {
	byName := make(map[string]*api.ConsumerConfig)
	for _, e := range s.stream.Engine().Consumers() {
		stored, err := decodeStoredConfig(e.Config())
		if err == nil {
			byName[e.Name()] = &stored.Config
		}
	}
	return byName
}

// About puts the name of a consumer into the description of an error, which may be nil.
func About(name string, err error) error {
	if err == nil {
		return nil
	}
	public := *wire.ClientError(err, api.ErrConsumerCreate)
	public.Description = fmt.Sprintf("consumer %q: %s", name, public.Description)
	return &public
}

// StoreMigrated adds a consumer to the engine's stream, at the position that its info on another system reports. The
// set does not serve it until [Set.Recover] adds it. It may have given up messages up to the sequence givenUpTo.
// unacked is nil if that system has not told the sequences of the unacknowledged messages.
func (s *Set) StoreMigrated(
	ctx context.Context, from *api.ConsumerInfo, unacked *transfer.Unacked, givenUpTo uint64,
) error {
	config := from.Config
	config.Name = from.Name
	if err := ResolveMigrated(s.env.Log, config, s.stream.ConsumerRules(config.Replicas)); err != nil {
		return err
	}
	config.Stamp()
	stored := storedConfig{Created: from.Created.UTC(), Config: *config}
	if !selector.SpecOf(config.Metadata).IsZero() {
		stored.Author = &selector.Author{Account: s.env.Account}
	}
	stream, settings := s.stream.Engine(), s.engineSettings(&stored)
	if config.InactiveThreshold > 0 {
		settings.KeptUntil = s.env.Clock.Now().Add(clientsMoveTime).UTC()
	}
	namesStart := settings.Start == engine.StartAtSequence || settings.Start == engine.StartAtTime
	if namesStart && from.Delivered.Stream == 0 {
		added, err := stream.AddConsumer(ctx, from.Name, settings, stored.encode())
		if err != nil || settings.Start == engine.StartAtSequence || added.State().Remaining >= from.NumPending {
			return err
		}
		// Its start time was in the future, so it has started with the first message after its creation.
		if err := added.Delete(ctx); err != nil {
			return err
		}
	}
	var state engine.ConsumerBackup
	if unacked != nil && settings.Ack == engine.AckExplicit {
		state = listedState(stream, from, &settings, unacked)
	} else {
		start, err := startOf(ctx, stream, from, &settings)
		if err != nil {
			return err
		}
		state = migratedState(stream, from, &settings, start)
	}
	state.Unsettled = append(givenUp(stream, from, &settings, &state, givenUpTo), state.Unsettled...)
	if settings.Start == engine.StartWithLastPerSubject {
		firstNew, err := firstSequenceSince(ctx, stream, from.Created)
		if err != nil {
			return err
		}
		state.SelectedTo = firstNew - 1
	}
	restored, err := stream.RestoreConsumer(ctx, from.Name, settings, stored.encode(), state)
	if err != nil || state.SelectedTo <= state.Delivered.Stream || restored.State().Remaining >= from.NumPending {
		return err
	}
	// The times have misled, as they do in a mirror, so the consumer gets all messages rather than too few.
	if err := restored.Delete(ctx); err != nil {
		return err
	}
	state.SelectedTo = 0
	_, err = stream.RestoreConsumer(ctx, from.Name, settings, stored.encode(), state)
	return err
}

// givenUp returns the messages that a consumer may have given up at max_deliver, and for which an interest or work
// queue stream is still waiting. Servers do not tell their sequences, so these are all that are left below its state.
func givenUp(
	stream *engine.Stream, from *api.ConsumerInfo, settings *engine.ConsumerSettings, state *engine.ConsumerBackup,
	last uint64,
) (all []engine.UnackedMessage) {
	if settings.Ack == engine.AckNone || from.NumRedelivered == 0 && settings.MaxDeliver != 1 {
		return nil
	}
	last = min(last, state.Delivered.Stream)
	if len(state.Unsettled) > 0 {
		last = min(last, state.Unsettled[0].Seq-1)
	}
	for _, seq := range stream.LastMatching(settings.Filters, 1, last, math.MaxInt) {
		all = append(all, engine.UnackedMessage{
			Seq: seq, Position: 1, Attempts: max(settings.MaxDeliver, 1), Given: time.Unix(0, 0), GivenUp: true,
		})
	}
	return all
}

// StoreMigratedDownstream is StoreMigrated for the consumer that a mirror or source is going to request.
func (s *Set) StoreMigratedDownstream(ctx context.Context, requested *api.ConsumerConfig, after uint64) error {
	makeDurable(requested)
	at := api.SequencePair{Stream: after}
	return s.StoreMigrated(ctx, &api.ConsumerInfo{
		Name: requested.Name, Created: s.env.Clock.Now(), Config: requested, Delivered: at, AckFloor: at,
	}, nil, 0)
}

// listedState returns the acknowledgement state of a consumer whose unacknowledged messages are known. They are due at
// once, since their clients would acknowledge them on the old side.
func listedState(
	stream *engine.Stream, from *api.ConsumerInfo, settings *engine.ConsumerSettings, unacked *transfer.Unacked,
) engine.ConsumerBackup {
	state := engine.ConsumerBackup{Delivered: engine.Position{
		Consumer: from.Delivered.Consumer, Stream: min(from.Delivered.Stream, stream.State().Last),
	}}
	held := slices.Sorted(slices.Values(unacked.Held))
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(unacked.Delivered, held))))
	for i, seq := range all {
		m := engine.UnackedMessage{
			Seq: seq, Position: min(from.AckFloor.Consumer+1+uint64(i), state.Delivered.Consumer), Attempts: 1,
			Given: time.Unix(0, 0),
		}
		_, isHeld := slices.BinarySearch(held, seq)
		if isHeld || settings.MaxDeliver == 1 { // a delivery that counts would be the last one
			m.Held = true
			m.Attempts = 0
		}
		state.Unsettled = append(state.Unsettled, m)
	}
	return state
}

// migratedState derives an acknowledgement state from an info. That has the number of unacknowledged messages but not
// their sequences, so every message between the ack floor and the last delivery counts as one.
func migratedState(
	stream *engine.Stream, from *api.ConsumerInfo, settings *engine.ConsumerSettings, start uint64,
) engine.ConsumerBackup {
	last := stream.State().Last
	delivered := engine.Position{Consumer: from.Delivered.Consumer, Stream: from.Delivered.Stream}
	if waitsForStart := delivered.Consumer == 0 && settings.StartSeq > last; !waitsForStart {
		delivered.Stream = min(delivered.Stream, last)
	}
	if settings.Ack == engine.AckNone || from.NumAckPending == 0 && !settings.Selective {
		return engine.ConsumerBackup{Delivered: delivered}
	}
	floor := engine.Position{Consumer: from.AckFloor.Consumer, Stream: min(from.AckFloor.Stream, delivered.Stream)}
	floor.Stream = max(floor.Stream, min(start, delivered.Stream))
	limit := maxMigratedPending
	if settings.MaxPending > 0 {
		limit = min(limit, settings.MaxPending)
	}
	seqs := stream.LastMatching(settings.Filters, floor.Stream+1, delivered.Stream, limit+1)
	if len(seqs) > limit || settings.MaxDeliver == 1 || settings.Selective || delivered.Consumer == 0 {
		return engine.ConsumerBackup{Delivered: floor} // as pending messages they would not be delivered properly
	}
	state := engine.ConsumerBackup{Delivered: delivered}
	for i, seq := range seqs {
		state.Unsettled = append(state.Unsettled, engine.UnackedMessage{
			Seq: seq, Position: min(floor.Consumer+1+uint64(i), delivered.Consumer), Attempts: 1,
			Given: time.Unix(0, 0), // so it is due at once
		})
	}
	return state
}

// startOf returns a sequence below the first delivery of a consumer. nats-server reports an ack floor of 0 until that
// is acknowledged, wherever the consumer has started.
func startOf(
	ctx context.Context, stream *engine.Stream, from *api.ConsumerInfo, settings *engine.ConsumerSettings,
) (uint64, error) {
	switch {
	case from.NumAckPending == 0, from.AckFloor.Consumer > 0, settings.Selective: // the info suffices
		return 0, nil
	case settings.Start == engine.StartAtSequence:
		return max(settings.StartSeq, 1) - 1, nil
	case settings.Start == engine.StartWithAll, settings.Start == engine.StartWithLastPerSubject,
		from.Delivered.Consumer > maxMigratedPending:
		return 0, nil
	}
	// Counting the deliveries back falls short if the filter has been widened, and times do in a mirror that lags.
	// So the lower of the two results applies.
	counted := stream.LastMatching(settings.Filters, 1, from.Delivered.Stream, int(from.Delivered.Consumer))
	if len(counted) == 0 {
		return 0, nil
	}
	since := from.Created
	if settings.Start == engine.StartAtTime && from.Config.Start().Before(since) {
		since = from.Config.Start()
	}
	timed, err := firstSequenceSince(ctx, stream, since)
	if err != nil {
		return 0, err
	}
	if from.Config.DeliverPolicy == api.DeliverLast && counted[0] >= timed {
		return 0, nil // it may have started with the last match of an earlier filter, which is unknown
	}
	return min(counted[0], timed) - 1, nil
}
