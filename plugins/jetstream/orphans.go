package jetstream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// A mirror or source has a durable consumer on an upstream with interest or work queue retention, and deletes that when
// it ends. It cannot if the server of either stream is down. So the upstream's leader also deletes the consumers whose
// owners have ended. If the upstream is in another JetStream, the owner's side repeats its request instead.
//
// A name is no proof of that: the owner may be in another JetStream, or about to be restored. So the consumer has the
// ID of its owner, which only the cluster that has deleted it takes for deleted. It also has the ID of the upstream,
// which a restore changes. A restored consumer therefore stays until its owner asks for it again.

// localMark ends the metadata of a consumer whose mirror or source has no external API prefix.
const localMark = " local"

// consumerOwner is the stream that has asked for a consumer.
type consumerOwner struct {
	id meta.ID
	// isLocal means that it has asked without an external API prefix. Its external upstreams then have other consumers,
	// even if they have the same name.
	isLocal bool
}

// recordOwner sets the owner in the metadata of a requested consumer. What the request itself has there never counts,
// but is no error, since clients send back the configurations that they have read.
func (r *request) recordOwner(upstream *stream, c *api.ConsumerConfig) {
	name := cmp.Or(c.Name, c.Durable)
	var owner string
	switch existing, _ := upstream.consumers.Get(name); {
	case c.Direct && c.Sourcing:
		// A mirror or source asks for its consumer, and takes it over from any earlier owner.
		owner = r.claimedOwner(upstream, name)
	case existing != nil:
		owner = existing.Config().Metadata[metakey.SourceOwner]
	}
	if owner == "" {
		delete(c.Metadata, metakey.SourceOwner)
		return
	}
	if c.Metadata == nil {
		c.Metadata = make(map[string]string)
	}
	c.Metadata[metakey.SourceOwner] = owner
}

// claimedOwner returns the metadata for the owner that the request's header names, or "" if that does not count.
func (r *request) claimedOwner(upstream *stream, consumer string) string {
	if upstream.local == nil || upstream.Config().Retention == api.LimitsRetention {
		return ""
	}
	var owner meta.ID
	err := owner.UnmarshalText(header.Get(r.header, wire.HeaderConsumerOwner))
	if err != nil {
		return "" // the request names no owner
	}
	if !rights.Read(r.header).Covers(wire.APIPrefix + "CONSUMER.DELETE." + upstream.Name + "." + consumer) {
		return "" // the server would delete what the requester may not
	}
	if a := r.js.cluster.Meta.Get(owner); a != nil && a.Account != r.requesterAccount() {
		return "" // the consumer's fate would tell of another account's stream
	}
	ids := owner.String() + " " + upstream.local.ID().String()
	if len(header.Get(r.header, wire.HeaderOwnerLocal)) > 0 {
		return ids + localMark
	}
	return ids
}

// requesterAccount returns the account from which the request has come, maybe through an import.
func (r *request) requesterAccount() string {
	var info requestinfo.Info
	err := json.Unmarshal(header.Get(r.header, wire.HeaderRequestInfo), &info)
	if err != nil {
		return r.accountName
	}
	return info.Account
}

// ownerOf returns the stream that has asked this very upstream for a consumer.
func (l *localCopy) ownerOf(c *api.ConsumerConfig) (owner consumerOwner, ok bool) {
	ids, isLocal := strings.CutSuffix(c.Metadata[metakey.SourceOwner], localMark)
	first, second, found := strings.Cut(ids, " ")
	if !found || !c.Sourcing || second != l.ID().String() {
		return owner, false
	}
	owner.isLocal = isLocal
	err := owner.id.UnmarshalText([]byte(first))
	return owner, err == nil
}

// suspectOrphans has the consumers checked soon. It does not block.
func (c *cluster) suspectOrphans() {
	select {
	case c.orphansSuspected <- struct{}{}:
	default:
	}
}

// deleteOrphans checks the streams that this server leads, on request and at most once in a tick, until ctx ends.
func (c *cluster) deleteOrphans(ctx context.Context) {
	for wait.SleepOn(ctx, c.js.Clock, tickInterval) {
		select {
		case <-ctx.Done():
			return
		case <-c.orphansSuspected:
		}
		for _, l := range c.localCopies("") {
			if err := l.deleteOrphans(ctx); err != nil {
				l.env.Log.Debug("Failed to delete the consumer of a former mirror or source", "error", err)
				c.suspectOrphans()
			}
		}
	}
}

func (l *localCopy) deleteOrphans(ctx context.Context) (failures error) {
	s, c := l.leader(), l.cluster
	if s == nil || s.Config().Retention == api.LimitsRetention {
		return nil
	}
	for _, consumer := range s.consumers.All() {
		config := consumer.Config()
		owner, isOwned := l.ownerOf(config)
		if !isOwned || !c.seemsToHaveEnded(owner, s.Name) {
			continue
		}
		hasEnded, err := c.confirmEnded(ctx, owner, s.Name)
		if hasEnded {
			err = s.consumers.DeleteUnlessUpdated(ctx, consumer.Name(), config) // a new owner may have asked for it
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// seemsToHaveEnded reports whether a stream is deleted or no longer copies an upstream, as far as this server knows.
func (c *cluster) seemsToHaveEnded(owner consumerOwner, upstream string) bool {
	a := c.Meta.Get(owner.id)
	if a == nil || a.Deleted {
		return c.Meta.IsDeleted(owner.id)
	}
	return c.lacksOrigin(a, owner, upstream)
}

func (c *cluster) lacksOrigin(a *meta.Assignment, owner consumerOwner, upstream string) bool {
	config, err := c.configOf(a)
	return err == nil && !slices.ContainsFunc(config.Origins(), func(u *api.StreamSource) bool {
		isExternal := u.External != nil && u.External.APIPrefix != ""
		return u.Name == upstream && (!isExternal || !owner.isLocal)
	})
}

// confirmEnded is seemsToHaveEnded with the latest metadata.
func (c *cluster) confirmEnded(ctx context.Context, owner consumerOwner, upstream string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if err := c.Meta.Barrier(ctx); err != nil {
		return false, err
	}
	a := c.Meta.Get(owner.id)
	switch {
	case a == nil || a.Deleted:
		return c.Meta.IsDeleted(owner.id), nil
	case !c.lacksOrigin(a, owner, upstream):
		return false, nil
	}
	_, _, err := c.awaitStream(ctx, a) // an update that its leader refuses is undone
	return err == nil, err
}

// releaseExternalConsumers sees to it that external upstreams lose the consumers of the mirrors and sources that a
// stream no longer has. next is nil after its deletion.
func (js *JetStream) releaseExternalConsumers(account string, old, next *api.StreamConfig) {
	if len(old.Origins()) == 0 {
		return
	}
	current := func(ctx context.Context) (*api.StreamConfig, error) {
		return js.latestConfig(ctx, account, old.Name)
	}
	for _, release := range mirror.Releases(js.env.ForStream(account, old.Name), old, next) {
		js.background(func(ctx context.Context) { release.Run(ctx, current) })
	}
}

// latestConfig returns the configuration of a stream, or nil if there is certainly none of that name.
func (js *JetStream) latestConfig(ctx context.Context, account, name string) (config *api.StreamConfig, err error) {
	switch a := js.account(account); {
	case js.cluster != nil:
		ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		if err := js.cluster.Meta.Barrier(ctx); err != nil {
			return nil, err
		}
		_, config, err = js.cluster.lookup(account, name)
	case a == nil:
		return nil, api.ErrNotEnabledForAccount
	default:
		var s *stream
		s, err = a.stream(name)
		if err == nil {
			config = s.Config()
		}
	}
	if errors.Is(err, api.ErrStreamNotFound) {
		return nil, nil
	}
	return config, err
}
