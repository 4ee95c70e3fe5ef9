package meta

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This server's replica of the meta group moves to another store while it is closed, as the same member. The commit
// point is the identity in the target, which is written last and counts one more move. The catalogue cannot be the
// commit point, because a server without a store directory has none on disk.

// LogID returns the ID of the replica's Raft log.
func (c *Cluster) LogID() storage.LogID { return logOf(c.ID()) }

func logOf(cluster ID) storage.LogID {
	_, log := consensus.StoredAs(consensus.GroupID(cluster))
	return log
}

// MoveTo moves this server's replica to another store, and calls moved as soon as it is there. The group has one member
// less for a moment.
func (c *Cluster) MoveTo(ctx context.Context, target *store.Store, moved func() error) error {
	c.HandOver(ctx)
	c.moving.Lock()
	defer c.moving.Unlock()
	c.bootstrap.mu.Lock()
	defer c.bootstrap.mu.Unlock()
	if c.ctx.Err() != nil || !c.Current() && !c.awaitCurrent(ctx) || c.Removed() {
		return ErrNoLeader
	}
	ctx = c.ctx // a replica that is closed must be opened again
	incarnation, err := target.Incarnation(ctx)
	if err != nil {
		return err
	}
	source := c.store
	if err := discardReplica(ctx, target, c.ID()); err != nil {
		return err
	}
	c.node.ExpectAgain(consensus.GroupID(c.ID()))
	failure := c.group.Load().Close(ctx)
	_, closing := c.writer.Close(ctx)
	failure = errors.Join(failure, closing)
	if failure == nil {
		failure = c.switchStore(ctx, target, incarnation)
	}
	if failure != nil {
		return errors.Join(failure, c.resumeInSource(ctx))
	}
	if err := errors.Join(moved(), c.startGroup(ctx)); err != nil {
		return err
	}
	return discardReplica(ctx, source, c.ID())
}

// awaitCurrent gives the successor of this server a moment to make itself known.
func (c *Cluster) awaitCurrent(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	return c.await(ctx, func() bool { return c.current }) == nil
}

// switchStore copies the closed replica, and makes the target its store.
func (c *Cluster) switchStore(ctx context.Context, target *store.Store, incarnation uint64) error {
	c.mu.Lock()
	id := c.identity
	c.mu.Unlock()
	id.Moves++
	err := withWriter(ctx, target, func(w *storeWriter) error {
		if err := w.copyReplica(ctx, c.reader, id.Cluster, incarnation); err != nil {
			return err
		}
		value, _ := json.Marshal(id) // it holds nothing that fails to encode
		return w.write(ctx, put(identityKey, value))
	})
	if err != nil {
		return err
	}
	_, _ = c.reader.Close(ctx) // it has written nothing
	c.store = target
	c.reader, _ = target.Session()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.identity = id
	c.peers[c.name].Info.Incarnation = incarnation
	return nil
}

// resumeInSource opens the replica again after a failed move. The identity may have reached the target nevertheless, so
// the source must outnumber that first.
func (c *Cluster) resumeInSource(ctx context.Context) error {
	c.mu.Lock()
	id := c.identity
	c.mu.Unlock()
	id.Moves += 2
	if err := c.saveIdentity(ctx, id); err != nil {
		return fmt.Errorf("the server must be restarted: %w", err)
	}
	return c.startGroup(ctx)
}

// Locate returns the store with a server's replica: the usual one, unless the replica has moved to one of the others.
// It deletes the copies that an interrupted move has left.
func Locate(
	ctx context.Context, server string, usual *store.Store, others []*store.Store, catalogue *store.Catalogue,
	log *slog.Logger,
) (*store.Store, error) {
	identities := make(map[*store.Store]identity) // but those that are damaged, or of another server
	home := usual
	for _, s := range append([]*store.Store{usual}, others...) {
		id, err := readIdentity(ctx, s)
		if errors.As(err, new(*storage.DamageError)) || err == nil && id.Server != "" && id.Server != server {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("store %q: %w", s.Name(), err)
		}
		identities[s] = id
		migrated := id.Moves > 0 && id.Moves == identities[home].Moves && isListed(catalogue, s, id.Cluster)
		if id.Moves > identities[home].Moves || migrated {
			home = s
		}
	}
	current := identities[home]
	for s, id := range identities {
		stale := id.Server == "" || id.Cluster == current.Cluster && id.Moves < current.Moves
		if s == home || !stale || current.Cluster == (ID{}) {
			continue
		}
		err := discardReplica(ctx, s, current.Cluster)
		if err == nil && isListed(catalogue, s, current.Cluster) {
			err = catalogue.Forget(logOf(current.Cluster))
		}
		if err != nil {
			log.Warn("Failed to delete a stale copy of the cluster's metadata", "store", s.Name(), "error", err)
		}
	}
	return home, nil
}

// FirstHome returns the first store that has a server's replica, or may have it but cannot be read. If none does, it
// returns the first of all.
func FirstHome(ctx context.Context, server string, stores []*store.Store) *store.Store {
	for _, s := range stores {
		if id, err := readIdentity(ctx, s); err != nil || id.Server == server {
			return s
		}
	}
	return stores[0]
}

// isListed reports whether the catalogue has a cluster's Raft log in a store.
func isListed(catalogue *store.Catalogue, s *store.Store, cluster ID) bool {
	listed, _ := catalogue.Where(logOf(cluster))
	return listed == s.Name()
}

// readIdentity returns the identity in a store, which is zero if it has none.
func readIdentity(ctx context.Context, s *store.Store) (id identity, err error) {
	err = withWriter(ctx, s, func(w *storeWriter) error {
		documents, err := readDocuments(ctx, w, identityKey)
		if err != nil || len(documents) == 0 {
			return err
		}
		return json.Unmarshal(documents[0].Value, &id)
	})
	return id, err
}

// discardReplica deletes what a store has of a replica. It writes nothing to a store that has none.
func discardReplica(ctx context.Context, s *store.Store, cluster ID) error {
	return discardGroup(ctx, s, cluster, identityKey)
}

// discardGroup deletes the documents with the given prefixes, and then a replica's state and log.
func discardGroup(ctx context.Context, s *store.Store, cluster ID, prefixes ...string) error {
	prefix, log := consensus.StoredAs(consensus.GroupID(cluster))
	return withWriter(ctx, s, func(w *storeWriter) error {
		var ops []storage.Op
		for _, prefix := range append(prefixes, prefix, keyPrefix) {
			documents, err := readDocuments(ctx, w, prefix)
			if err != nil {
				return err
			}
			for _, d := range documents {
				ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: d.Key}})
			}
		}
		info, err := logInfo(ctx, w, log)
		if err != nil {
			return err
		}
		if info != nil {
			ops = append(ops, storage.Op{Kind: storage.Drop, Log: log})
		}
		return w.write(ctx, ops...)
	})
}

// logInfo returns nil if the store has no such log.
func logInfo(ctx context.Context, s storage.Reader, log storage.LogID) (*storage.LogInfo, error) {
	found, err := s.Logs(ctx, log, 1)
	if err != nil || len(found) == 0 || found[0].ID != log {
		return nil, err
	}
	return &found[0], nil
}

// storeWriter is a session that writes durably, one batch at a time.
type storeWriter struct {
	*store.Session
	epoch, number uint64
}

func withWriter(ctx context.Context, s *store.Store, do func(*storeWriter) error) error {
	session, opening := s.Session()
	err := do(&storeWriter{Session: session, epoch: opening.Epoch})
	_, _ = session.Close(ctx) // every batch has been synced
	return err
}

// write applies operations in order, in as many batches as they need.
func (w *storeWriter) write(ctx context.Context, ops ...storage.Op) error {
	for len(ops) > 0 {
		w.number++
		batch := &storage.Batch{Epoch: w.epoch, Number: w.number}
		for size := 0; len(ops) > 0 && size < maxStepBytes && len(batch.Ops) < maxStepOps; ops = ops[1:] {
			size += len(ops[0].Document.Value)
			batch.Ops = append(batch.Ops, ops[0])
		}
		err := submit(ctx, w.Submit, batch)
		for errors.Is(err, storage.ErrBusy) && wait.Sleep(ctx, retryDelay) {
			err = submit(ctx, w.Submit, batch)
		}
		if err == nil {
			err = w.Sync(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyReplica copies all of a replica but its identity, and reads it back.
func (w *storeWriter) copyReplica(ctx context.Context, source storage.Store, cluster ID, incarnation uint64) error {
	group := consensus.GroupID(cluster)
	prefix, log := consensus.StoredAs(group)
	if err := w.copyLog(ctx, source, log); err != nil {
		return err
	}
	for _, prefix := range []string{prefix, keyPrefix} {
		documents, err := readDocuments(ctx, source, prefix)
		if err != nil {
			return err
		}
		ops := make([]storage.Op, len(documents))
		for i := range documents {
			if err := consensus.ChangeStore(&documents[i], group, incarnation); err != nil {
				return err
			}
			ops[i] = storage.Op{Kind: storage.Put, Document: documents[i]}
		}
		if err := w.write(ctx, ops...); err != nil {
			return err
		}
		copied, err := readDocuments(ctx, w, prefix)
		if err != nil {
			return err
		}
		same := func(a, b storage.Document) bool { return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) }
		if !slices.EqualFunc(documents, copied, same) {
			return errors.New("the copy of the cluster's metadata differs from the original")
		}
	}
	return nil
}

func (w *storeWriter) copyLog(ctx context.Context, source storage.Reader, log storage.LogID) error {
	want, err := logInfo(ctx, source, log)
	if want == nil {
		return err
	}
	err = w.write(ctx, storage.Op{Kind: storage.Create, Log: log, Label: want.Label},
		storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: want.First})
	if err != nil {
		return err
	}
	err = storage.EachRecord(ctx, source, log, storage.Range{First: 1}, func(page []storage.Record) error {
		return w.write(ctx, storage.Op{Kind: storage.Append, Log: log, Records: page})
	})
	if err != nil {
		return err
	}
	err = storage.EachRecord(ctx, w, log, storage.Range{First: 1}, func([]storage.Record) error { return nil })
	if err != nil { // the store has checked the checksums
		return err
	}
	got, err := logInfo(ctx, w, log)
	if err == nil && (got == nil || got.Last != want.Last || got.Count != want.Count || got.Bytes != want.Bytes) {
		return errors.New("the copy of the meta group's log differs from the original")
	}
	return err
}
