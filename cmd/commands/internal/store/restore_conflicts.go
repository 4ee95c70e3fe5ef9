package store

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file finds the data that a backup would overwrite or duplicate.

// restoration is the state that the restores of a store and of a server have in common.
type restoration struct {
	*storeSet
	out     io.Writer
	replace bool
	parts   []restoredPart
	stale   map[*store.Store]streamSet // the streams that --replace deletes
	// namesakes are the streams that stay beside a restored one of their name. If it is nil, they are refused.
	namesakes map[engine.Name]bool
}

func (s *storeSet) newRestoration(cmd *cli.Command) *restoration {
	return &restoration{
		storeSet: s, out: cmd.Root().Writer, replace: cmd.Bool("replace"), stale: make(map[*store.Store]streamSet),
	}
}

// checkConflictsOfStore is checkConflicts for one part. Of the other stores, it opens only those in which the catalogue
// lists a stream of the backup or a namesake, so that no other store has to work.
func (r *restoration) checkConflictsOfStore(ctx context.Context) error {
	part := r.parts[0]
	if part.into.IsShared() {
		return nil // the cluster's metadata says which copy counts
	}
	r.namesakes = make(map[engine.Name]bool)
	holders, namesakes := make(map[string]bool), r.restoredLabels(r.parts)
	for _, l := range part.Logs {
		if where, listed := r.catalogue.Where(l.ID); listed && l.ID == store.StreamOfLog(l.ID).MessageLog() {
			holders[where] = true
		}
	}
	r.catalogue.Each(func(_ storage.LogID, where, label string) {
		if _, isNamesake := namesakes[label]; isNamesake {
			holders[where] = true
		}
	})
	for _, p := range r.plan.Stores {
		if !holders[p.Name] || !isDurable(&p) || p.IsShared() || lacksFiles(&p) {
			continue
		}
		err := r.openIfExists(ctx, &p)
		if _, damaged := errors.AsType[*storage.DamageError](err); damaged {
			continue // its copy is lost
		}
		if err != nil {
			return err
		}
	}
	return r.checkConflicts(ctx)
}

// incoming is what a backup has.
type incoming struct {
	stores map[store.StreamID]string // the target of each stream
	names  map[engine.Name]bool
}

// checkConflicts refuses such data, or with --replace notes the streams that the backup supersedes without overwriting
// them: those that have since moved to another store, or were created again.
func (r *restoration) checkConflicts(ctx context.Context) error {
	var used []*store.Store
	for _, opened := range r.open {
		logs, err := opened.Logs(ctx, storage.LogID{}, 1)
		if err != nil {
			return err
		}
		if len(logs) > 0 {
			used = append(used, opened)
		}
	}
	if len(used) == 0 {
		return nil
	}
	backup := incoming{stores: make(map[store.StreamID]string), names: make(map[engine.Name]bool)}
	for _, part := range r.parts {
		if err := r.readPart(ctx, part, backup, used); err != nil {
			return err
		}
	}
	for _, opened := range used {
		if err := r.checkStore(ctx, opened, backup); err != nil {
			return fmt.Errorf("store %q: %w", opened.Name(), err)
		}
	}
	return nil
}

// readPart adds a part to backup, and refuses a deployment that exists with another history.
func (r *restoration) readPart(ctx context.Context, part restoredPart, backup incoming, used []*store.Store) error {
	for _, l := range part.Report.Logs {
		if !rollout.IsModuleLog(l.ID) { // its ID stands for its content
			backup.stores[store.StreamOfLog(l.ID)] = part.into.Name
		}
	}
	var refusal error
	into, skip := r.Store(part.into.Name), func(storage.LogID, *storage.Record) {}
	err := transfer.Contents(part.content(), skip, func(d *storage.Document) {
		if name, isStream := streamName(d); isStream {
			backup.names[name] = true
		}
		if refusal != nil || r.replace || !rollout.IsRecordKey(d.Key) || !slices.Contains(used, into) {
			return
		}
		existing, err := documentOf(ctx, into, d.Key)
		refusal = err
		if existing != nil && !bytes.Equal(existing.Value, d.Value) {
			refusal = fmt.Errorf("store %q: document %q: %w", into.Name(), d.Key, transfer.ErrExists)
		}
	})
	return cmp.Or(err, refusal)
}

func streamName(d *storage.Document) (name engine.Name, isStream bool) {
	var stream struct{ Name engine.Name } // see the engine's streamDocument
	if !serverbackup.IsStreamDocument(d.Key) || json.Unmarshal(d.Value, &stream) != nil {
		return name, false
	}
	return stream.Name, stream.Name.Stream != ""
}

func (r *restoration) checkStore(ctx context.Context, in *store.Store, backup incoming) error {
	session, _ := in.Session()
	names, err := engine.Names(ctx, session)
	if _, damaged := errors.AsType[*storage.DamageError](err); err != nil && (!damaged || !r.replace) {
		return err
	}
	r.stale[in] = make(streamSet)
	return storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		id := store.StreamOfLog(l.ID)
		target, restored := backup.stores[id]
		// In a cluster, the metadata decides between two streams of one name.
		namesake := backup.names[names[l.ID]] && !configured.Replicated(r.options)
		switch {
		case !restored && !namesake:
		case !r.replace && !restored && r.namesakes != nil:
			r.namesakes[names[l.ID]] = true
		case !r.replace:
			return checkUnfinished(ctx, in, l, target)
		case target != in.Name():
			r.stale[in][id] = true
		}
		return nil
	})
}

// checkUnfinished refuses an existing log, unless an interrupted restore has left it in the store that gets it again.
func checkUnfinished(ctx context.Context, in *store.Store, l *storage.LogInfo, target string) error {
	if target == in.Name() {
		mark, err := documentOf(ctx, in, store.UnfinishedKey(l.ID))
		if err != nil || mark != nil {
			return err
		}
	}
	return fmt.Errorf("log %s: %w", cmp.Or(l.Label, l.ID.String()), transfer.ErrExists)
}

// reportNamesakes names the streams that now exist twice.
func (r *restoration) reportNamesakes() {
	var lines []string
	for name := range r.namesakes {
		lines = append(lines, fmt.Sprintf("warning: account %q now has two streams named %q. The server serves the "+
			"newer one, and keeps the other offline. To keep only the restored one, restore with --replace\n",
			name.Account, name.Stream))
	}
	slices.Sort(lines)
	fmt.Fprint(r.notes, strings.Join(lines, ""))
}

// deleteStale deletes the streams that checkConflicts has noted.
func (r *restoration) deleteStale(ctx context.Context) error {
	for in, streams := range r.stale {
		if err := r.deleteStreams(ctx, in, streams); err != nil {
			return fmt.Errorf("store %q: %w", in.Name(), err)
		}
	}
	return nil
}

// deleteStreams deletes the logs and documents of streams, each stream atomically.
func (r *restoration) deleteStreams(ctx context.Context, in *store.Store, streams streamSet) error {
	if len(streams) == 0 {
		return nil
	}
	ops := make(map[store.StreamID][]storage.Op)
	session, _ := in.Session()
	documentsErr := storage.EachDocument(ctx, session, func(d *storage.Document) error {
		if id, ofStream := store.StreamOfDocument(d.Key); ofStream && streams[id] {
			document := storage.Document{Key: slices.Clone(d.Key)}
			ops[id] = append(ops[id], storage.Op{Kind: storage.Delete, Document: document})
		}
		return nil
	})
	logsErr := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		if id := store.StreamOfLog(l.ID); streams[id] {
			ops[id] = append(ops[id], storage.Op{Kind: storage.Drop, Log: l.ID})
		}
		return nil
	})
	if err := cmp.Or(documentsErr, logsErr); err != nil {
		return err
	}
	for id, batch := range ops {
		if err := r.noteMovedStream(ctx, id, batch); err != nil {
			return err
		}
		if err := apply(ctx, in, batch...); err != nil {
			return err
		}
	}
	for _, log := range r.catalogue.In(in.Name()) {
		if !streams[store.StreamOfLog(log)] {
			continue
		}
		if err := r.catalogue.Forget(log); err != nil {
			return err
		}
	}
	fmt.Fprintf(r.out, "deleted %s of store %q that the backup replaces\n",
		terminal.Counted(len(streams), "stream"), in.Name())
	return in.EndIncarnation(ctx)
}
