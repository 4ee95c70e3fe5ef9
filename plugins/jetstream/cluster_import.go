package jetstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file puts the streams that this server has imported from a cluster of nats-server back on their servers.

const (
	// balanceInterval is how often imported streams are checked for a leadership that can be passed on.
	balanceInterval = 100 * time.Millisecond
	// balanceAttempts bounds the transfers of one stream. One may fail while the successor is still becoming a voter.
	balanceAttempts = 10
)

// ImportedStream says where a stream belongs that an [Importer] of this server has stored.
type ImportedStream struct {
	ID [15]byte
	// Servers should hold it, and the first should lead it. Placement chooses the replicas that they do not cover.
	Servers []string
}

// importing returns what the cluster's import waits for, or "" if there is none.
func (c *cluster) importing() string {
	if c.Importing == nil {
		return ""
	}
	return c.Importing()
}

// awaitImport holds an API request back during an import, since it might miss a stream, or create it a second time.
func (c *cluster) awaitImport(ctx context.Context, e *endpoint) error {
	if e.systemOnly || c.importing() == "" {
		return nil
	}
	for retry := c.newRetrier(); c.importing() != ""; {
		if !retry.wait(ctx, leaderTimeout) {
			return api.ErrClusterNotAvailable
		}
	}
	return nil
}

// PlaceImported takes an imported stream a step towards its servers, and reports whether it is done: the cluster has
// assigned it to them, and no copy is left here that does not belong here. An error comes with done, and says why the
// stream stays as it is. Unless skipOffline is set, the stream waits for those of its servers that are offline.
func (js *JetStream) PlaceImported(ctx context.Context, s ImportedStream, skipOffline bool) (done bool, err error) {
	c := js.cluster
	a := c.Meta.Get(s.ID)
	switch {
	case !c.Meta.Current():
		return false, nil
	case a == nil:
		return c.adoptionEnded(s.ID), nil
	case a.Deleted:
		return true, nil
	case a.Role(c.name) == meta.Unrelated:
		c.Meta.RefreshLocalBytes() // placement must not take this server for full
		return true, nil
	case document.Version(a.Config) != 0:
		return skipOffline || slices.Contains(a.Members, c.name), nil
	}
	config, err := c.configOf(a)
	if err != nil {
		return true, err
	}
	servers := s.Servers
	if skipOffline {
		servers = c.onlineOf(servers)
	}
	if len(servers) == 0 {
		servers = a.Members
	}
	if config.Replicas <= 1 && slices.Equal(servers, a.Members) {
		return true, nil
	}
	if c.account(ctx, a.Account) == nil {
		return true, api.ErrNotEnabledForAccount
	}
	placed, err := c.Meta.Place(ctx, a.ID, specOf(a.Account, config, nextDocument(a, config)), servers)
	switch {
	case err == nil:
		return slices.Contains(placed.Members, c.name), nil
	case ctx.Err() != nil, isAny(err, meta.ErrNoLeader, meta.ErrUnknown, meta.ErrUnknownServer):
		return false, nil
	}
	return true, fmt.Errorf("it cannot be placed: %w", err)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// adoptionEnded reports whether a stream without an assignment will not get one. The feed logs why.
func (c *cluster) adoptionEnded(id meta.ID) bool {
	strays := c.controller.Strays()
	i := slices.IndexFunc(strays, func(s controller.Stray) bool { return s.ID == id })
	if i < 0 { // it is gone, unless it was adopted just now
		return c.Meta.Get(id) == nil
	}
	return isAny(strays[i].Err, meta.ErrNameInUse, meta.ErrSubjectOverlap, meta.ErrInvalid)
}

// BalanceImported passes the leadership of each imported stream to its first server, once the replicas have caught up.
// It returns when it has tried that for all of them, or when ctx ends.
func (js *JetStream) BalanceImported(ctx context.Context, streams []ImportedStream) {
	streams = slices.Clone(streams)
	failures := make(map[meta.ID]int)
	for len(streams) > 0 && wait.SleepOn(ctx, js.Clock, balanceInterval) {
		streams = slices.DeleteFunc(streams, func(s ImportedStream) bool {
			done, err := js.cluster.balance(ctx, s)
			if err != nil {
				js.Log.Debug("Failed to transfer the leadership of an imported stream", "error", err)
				failures[s.ID]++
			}
			return done || failures[s.ID] >= balanceAttempts
		})
	}
}

// balance reports whether nothing is left to do about the leader of an imported stream.
func (c *cluster) balance(ctx context.Context, s ImportedStream) (done bool, err error) {
	a, l := c.Meta.Get(s.ID), c.localCopy(s.ID)
	if a == nil || l == nil || len(s.Servers) == 0 || s.Servers[0] == c.name {
		return true, nil
	}
	if a.Change != nil {
		return false, nil
	}
	if r := l.Replica(); r != nil && l.Leads() && slices.Contains(a.Members, s.Servers[0]) {
		ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		err = l.transfer(ctx, r, s.Servers[0])
	}
	return err == nil, err
}
