package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// The handlers in this file serve the requests of package transfer.

// consumersAtOnce is how many consumers of a closed copy change concurrently, and so share a commit.
const consumersAtOnce = 256

// openStream is stream for a request that a closed copy refuses.
func (r *request) openStream() (*stream, error) {
	s, err := r.stream()
	if err == nil && s.migration.closed.Load() {
		return nil, api.ErrStreamOfflineReason.With(errMigrating)
	}
	return s, err
}

// sendersTo returns transfer.CheckResponse.Senders for some subjects of an account.
func (js *JetStream) sendersTo(account string, subjects []string) (names []string) {
	state, _ := js.env.Broker.InspectAccount(account)
	reaches := func(pattern string) bool {
		return slices.ContainsFunc(subjects, func(own string) bool { return subject.Intersects(own, pattern) })
	}
	for _, e := range state.Exports {
		if e.Kind == exchange.Services && reaches(e.Subject) {
			names = append(names, "")
		}
	}
	if state.Imports != nil {
		for _, s := range state.Imports.Streams {
			if reaches(s.Local) {
				names = append(names, s.Account)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkMigration handles transfer.Check.
func (r *request) checkMigration(response *transfer.CheckResponse) (err error) {
	defer panics.Recover(panics.Slog(r.js.Log), &err)
	var body transfer.CheckRequest
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	c, a := &body.Config, r.account
	if c.Name != r.arg(0) {
		return api.ErrStreamMismatch
	}
	if err := a.checkMigratedStream(c, body.Bytes); err != nil {
		return err
	}
	if r.js.cluster != nil {
		if err := r.js.cluster.checkPlacement(c, r.origin); err != nil {
			return err
		}
	}
	response.Room = r.js.roomFor(r.accountName, c)
	response.MissingTransforms = r.js.missingTransforms(r.accountName, body.Transforms)
	response.Senders = r.js.sendersTo(r.accountName, c.Subjects)
	unserved := &stream{js: r.js, account: a}
	unserved.config.Store(&compiledConfig{StreamConfig: c})
	var resolved []*api.ConsumerConfig
	for i := range body.Consumers {
		config := &body.Consumers[i]
		if err := consumer.ResolveMigrated(r.js.Log, config, unserved.ConsumerRules(config.Replicas)); err != nil {
			return consumer.About(config.Name, err)
		}
		resolved = append(resolved, config)
	}
	return consumer.CheckTogether(unserved, resolved)
}

// checkMigratedStream resolves a configuration, and checks that the limits have room for a stream of some size.
func (a *account) checkMigratedStream(c *api.StreamConfig, bytes uint64) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	if err := a.resolveConfig(c, true, false); err != nil {
		return err
	}
	filled := *c
	filled.MaxBytes = max(c.MaxBytes, int64(min(bytes, math.MaxInt64/8)))
	return cmp.Or(c.CheckFilters(), a.checkReservation(&filled, true))
}

// roomFor returns what the servers have left for a stream; see transfer.CheckResponse.
func (js *JetStream) roomFor(account string, c *api.StreamConfig) (all []transfer.Room) {
	if js.cluster != nil {
		spec := specOf(account, c, nil)
		for _, room := range js.cluster.Meta.Room(&spec) {
			all = append(all, transfer.Room(room))
		}
		return all
	}
	limit := js.storageLimit(c.Storage)
	if limit < 0 || js.isTiered(c) {
		return nil
	}
	reserved, used := js.reserved[c.Storage].Load(), js.localBytes(c.Storage)
	return []transfer.Room{{Unreserved: limit - reserved, Unused: limit - used}}
}

// checkPlacement returns an error if the cluster has too few servers for a stream, whether they are online or not.
func (c *cluster) checkPlacement(config *api.StreamConfig, origin string) error {
	want, suitable := placementOf(config.Placement), make(map[string]int)
	for _, s := range c.Meta.Servers() {
		lacksTag := slices.ContainsFunc(want.Tags, func(tag string) bool {
			tag, excluded := strings.CutPrefix(tag, "!")
			return excluded == slices.ContainsFunc(s.Tags, func(has string) bool { return strings.EqualFold(has, tag) })
		})
		if !lacksTag && s.InCluster(cmp.Or(want.Cluster, s.Cluster)) && !slices.Contains(s.Tags, "!jetstream") {
			suitable[s.Cluster]++
		}
	}
	for _, servers := range suitable {
		if servers >= config.Replicas {
			return nil
		}
	}
	return api.ErrClusterNoPeers.With(fmt.Sprintf("it needs %d servers that match its placement, and there are %d",
		config.Replicas, suitable[cmp.Or(want.Cluster, origin)]))
}

// writeMigrated handles transfer.Write.
func (r *request) writeMigrated(response *transfer.Response) error {
	s, err := r.stream()
	if err != nil {
		return err
	}
	batch := &transfer.Batch{Commit: len(r.body) == 0}
	err = s.whileClosed(func() error {
		if len(r.body) == 0 {
			return nil
		}
		data, err := s.migration.parts.Add(r.body, s.Broker.MaxPayload()+batchSlack)
		if data == nil {
			return err
		}
		batch, err = transfer.Decode(data)
		if err != nil {
			return err
		}
		return s.applyMigrated(r, batch)
	})
	if err == nil && batch.Commit {
		err = s.engine.Barrier(r)
		s.publisher.window.Wait()
	}
	if rejection := s.migration.rejection.Swap(nil); rejection != nil && len(r.body) > 0 {
		err = *rejection
	}
	if err != nil {
		return wire.PublishError(err)
	}
	response.State, response.Account = s.migrationState(), s.Account
	response.Checksum, err = s.checksum(r, batch.Verify)
	return err
}

// prepareMigrated handles transfer.Prepare.
func (r *request) prepareMigrated(response *transfer.Response) error {
	var body transfer.PrepareRequest
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	if err := checkPrepareRequest(&body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	err = s.whileClosed(func() error {
		err := s.consumers.CheckMigrated(body.Consumers, len(body.Followers), body.Replace)
		if err != nil {
			return err
		}
		if body.Replace {
			if err := s.resetMigrated(r, &body); err != nil {
				return err
			}
		}
		return s.storeMigratedConsumers(r, &body)
	})
	response.State = s.migrationState()
	return err
}

// checkPrepareRequest refuses missing parts, and times that can be decoded but not encoded.
func checkPrepareRequest(body *transfer.PrepareRequest) error {
	for _, c := range body.Consumers {
		if c == nil || c.Config == nil {
			return api.ErrConsumerConfigRequired
		}
		if err := document.CheckStorable(c.Created.UTC()); err != nil {
			return consumer.About(c.Name, err)
		}
	}
	for _, f := range body.Followers {
		if err := document.CheckStorable(f.Origin); err != nil {
			return api.ErrConsumerCreate.With(fmt.Sprintf("for the stream %.80q: %v", f.Stream, err))
		}
	}
	return nil
}

// resetMigrated deletes the consumers of a closed copy, and sets the offsets of its sources.
func (s *stream) resetMigrated(ctx context.Context, from *transfer.PrepareRequest) error {
	offsets, err := mirror.MigratedOffsets(s.Config(), from.Offsets, from.Sourced)
	if err != nil {
		return err
	}
	var changes errgroup.Group
	changes.SetLimit(consumersAtOnce)
	for _, c := range s.engine.Consumers() {
		changes.Go(func() error { return c.Delete(ctx) })
	}
	if len(offsets) > 0 {
		changes.Go(func() error { return s.engine.SetSourceOffsets(ctx, offsets) })
	}
	return changes.Wait()
}

func (s *stream) storeMigratedConsumers(ctx context.Context, from *transfer.PrepareRequest) error {
	var changes errgroup.Group
	changes.SetLimit(consumersAtOnce)
	givenUpTo := s.givenUpTo(from.Settled)
	for _, c := range from.Consumers {
		last := givenUpTo
		if from.Settled != nil && !transfer.MayHaveGivenUp(c) {
			last = from.Settled.Floor // what lies above is kept for slower consumers
		}
		changes.Go(func() error {
			return consumer.About(c.Name, s.consumers.StoreMigrated(ctx, c, from.Unacked[c.Name], last))
		})
	}
	sources := make(map[streamKey][]*api.StreamSource) // by follower
	for i := range from.Followers {
		f := &from.Followers[i]
		key := streamKey{f.Account, f.Stream}
		sources[key] = append(sources[key], &f.Origin)
	}
	for i := range from.Followers {
		f := &from.Followers[i]
		changes.Go(func() error {
			follower := s.js.env.ForStream(cmp.Or(f.Account, s.Account), f.Stream)
			siblings := sources[streamKey{f.Account, f.Stream}]
			config, err := mirror.RequestedConsumer(follower, &f.Origin, f.Mirror, siblings)
			if err != nil {
				return err
			}
			return consumer.About(config.Name, s.consumers.StoreMigratedDownstream(ctx, config, f.Seq))
		})
	}
	return changes.Wait()
}

// givenUpTo returns the highest sequence that a consumer of the original may have given up, and that the stream retains
// for that reason. Every message below all ack floors is one. If those explain all redeliveries, there is no other.
func (s *stream) givenUpTo(all *transfer.Settled) uint64 {
	switch {
	case all == nil:
		return 0
	case all.Redelivered >= 0 && len(s.engine.LastMatching(nil, 1, all.Floor, all.Redelivered)) == all.Redelivered:
		return all.Floor
	}
	return math.MaxUint64
}

// errNotAsVerified refuses to open a closed copy.
var errNotAsVerified = errors.New("the copy has changed since it was verified")

// openMigrated handles transfer.Open.
func (r *request) openMigrated(response *transfer.Response) error {
	var body transfer.OpenRequest
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	lastWrite := time.Unix(0, s.engine.State().LastTime) // before the update, which may store delete markers
	err = s.whileClosed(func() error {
		if err := s.engine.Barrier(r); err != nil {
			return err
		}
		if s.migrationState() != body.Expect {
			return errNotAsVerified
		}
		settings := s.js.engineSettings(s.Config())
		settings.Store = "" // it stays
		return s.engine.Update(r, settings, s.engine.Config())
	})
	if err == nil {
		err = s.engine.Barrier(r) // a repeated request may find the change of an earlier one uncommitted
	}
	if err == nil && s.migration.closed.Load() {
		err = s.serveMigrated(lastWrite)
	}
	response.State = s.migrationState()
	r.interest = s.subjectInterest()
	return err
}
