package jetstream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/snapshot"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file brings streams into the cluster that exist on one server first: those of a former single server, and
// restored backups.

// describeStored implements controller.Describer.
func describeStored(e *engine.Stream) (meta.Spec, error) {
	if incomplete(e) {
		return meta.Spec{}, controller.ErrUnfinished
	}
	return describeConfig(e.Name().Account, e.Config())
}

// describeConfig returns the specification of a stream with a stored configuration.
func describeConfig(account string, stored []byte) (meta.Spec, error) {
	config, err := decodeStreamConfig(stored)
	if err != nil {
		return meta.Spec{}, err
	}
	return specOf(account, config, stored), nil
}

// lacksReplicas reports whether a stream was adopted with a configuration that asks for several replicas, and has not
// been updated since. Such streams come from a cluster of nats-server, or from the backups of another cluster.
func (c *cluster) lacksReplicas(a *meta.Assignment) bool {
	if a == nil || a.Deleted || a.Replicas != 1 {
		return false
	}
	if a.Adoption == nil && document.Version(a.Config) != 0 {
		return false
	}
	config, err := c.configOf(a)
	return err == nil && config.Replicas > 1
}

// scaleAdopted gives adopted streams their configured replicas, if this server leads the meta group. One that cannot
// be placed yet is tried again later.
func (c *cluster) scaleAdopted(ctx context.Context) {
	for key, logged := range c.unscaled.Range {
		a := c.Meta.Get(key.(meta.ID))
		if !c.Meta.IsLeader() || a == nil || c.importing() != "" {
			continue
		}
		err := c.scale(ctx, a)
		if err != nil && ctx.Err() == nil && !logged.(bool) && c.unscaled.CompareAndSwap(key, false, true) {
			c.js.Log.Warn("A stream has one replica until the others can be placed",
				"account", a.Account, "stream", a.Name, "error", err)
		}
	}
}

func (c *cluster) scale(ctx context.Context, a *meta.Assignment) error {
	if c.account(ctx, a.Account) == nil {
		return api.ErrNotEnabledForAccount
	}
	a = c.Meta.Get(a.ID)
	if !c.lacksReplicas(a) { // a client has updated it meanwhile
		return nil
	}
	config, err := c.configOf(a)
	if err == nil {
		_, err = c.Meta.Update(ctx, a.ID, specOf(a.Account, config, nextDocument(a, config)), "", c.unchanged(a))
	}
	if errors.Is(err, errConcurrentUpdate) {
		return nil
	}
	return err
}

// toPlacedServer sends STREAM.RESTORE to a server that satisfies the stream's placement. It prefers those with room,
// and among them this one.
func (c *cluster) toPlacedServer(ctx context.Context, f *forwardedRequest, e *endpoint) (outcome, error) {
	var body api.RestoreRequest
	_ = json.Unmarshal(f.Body, &body) // the handler reports invalid JSON
	for retry := c.newRetrier(); c.Meta.Barrier(ctx) != nil; {
		if !retry.wait(ctx, c.metaLeaderWait()) {
			return outcome{}, api.ErrClusterNotAvailable
		}
	}
	placement := placementOf(body.Config.Placement)
	placement.Cluster = cmp.Or(placement.Cluster, f.Cluster)
	var all []string
	hasRoom := make(map[string]bool)
	spec, why := specOf("", &body.Config, nil), new(meta.PlacementError)
	for _, s := range c.Meta.Servers() {
		owner := c.Meta.SharedOwner(spec, &s.ServerInfo)
		if !slices.Contains(s.Tags, "!jetstream") && (owner == "" || owner == s.Name) &&
			c.Meta.HasStore(&spec, &s.ServerInfo, why) {
			all = append(all, s.Name)
			hasRoom[s.Name] = c.Meta.HasRoomFor(&s.ServerInfo, &spec, int64(min(body.State.Bytes, maxBytes)))
		}
	}
	const nobody = "." // in place of a leader, which would be excluded
	suitable, err := c.Meta.Successors(nobody, all, "", placement)
	if err != nil {
		return outcome{}, api.ErrClusterNoPeers.With(why)
	}
	suitable = prefer(suitable, func(server string) bool { return hasRoom[server] })
	response, err := c.send(ctx, suitable[max(slices.Index(suitable, c.name), 0)], f, e)
	if response.Declined {
		err = api.ErrClusterNotAvailable
	}
	return response.outcome, err
}

// restore loads an archive on this server and has the stream assigned, which then replicates it.
func (c *cluster) restore(
	ctx context.Context, a *account, target snapshot.Target, from io.Reader,
) (describe func() *api.StreamInfo, err error) {
	config := target.Config
	var assignment *meta.Assignment
	var unknown error
	var size int64
	err = snapshot.Load(ctx, target, from, nil, func(loaded *snapshot.Loaded) (err error) {
		text := document.WithVersion(wire.MustMarshal(config), 1)
		s, err := a.completeRestored(ctx, config, text, loaded)
		if err != nil {
			return err
		}
		s.resign()
		size = int64(loaded.Stream.State().Bytes)
		assignment, err = c.adoptRestored(ctx, a, config, loaded.Stream)
		if errors.Is(err, meta.ErrUnknown) { // the data must stay, since the stream may exist now
			unknown = err
			err = nil
		}
		return err
	})
	switch {
	case errors.Is(err, meta.ErrNameInUse):
		return nil, api.ErrStreamNameExistRestoreFailed
	case err != nil || unknown != nil:
		return nil, metaError(errors.Join(err, unknown), api.ErrStreamRestore)
	}
	c.Meta.AnnounceStreamBytes(assignment.ID, size) // the other replicas need servers with that much room
	if config.Replicas > 1 {
		if _, err := c.Meta.Update(ctx, assignment.ID, specOf(a.name, config, assignment.Config), c.name); err != nil {
			return nil, c.undoCreate(ctx, assignment, metaError(err, api.ErrStreamRestore))
		}
	}
	info, interest, err := c.awaitStream(ctx, assignment)
	if err != nil {
		return nil, fmt.Errorf("the stream was restored, but has not started: %w", afterChange(err))
	}
	c.awaitInterest(ctx, a.name, interest)
	adviseStreamAction(c.js.env.ForStream(a.name, config.Name), "CREATED", "create")
	return func() *api.StreamInfo { return info }, nil
}

func (c *cluster) adoptRestored(
	ctx context.Context, a *account, config *api.StreamConfig, e *engine.Stream,
) (*meta.Assignment, error) {
	if err := a.checkReservation(config, true); err != nil {
		return nil, err
	}
	return c.feed.Adopt(ctx, specOf(a.name, config, e.Config()), e)
}
