package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file lets a server start after a restore or an import has failed partway. A write marks its store as unfinished,
// and only a process that is killed should leave that mark.
//
// A log is replaced in place, so its former content cannot come back. After an undo, a stream that
//
//   - is new to the store is gone,
//   - was not reached is as it was,
//   - was overwritten completely is as the backup has it, and
//   - was overwritten in part is gone. The command names it.

// undoBatchSize is how many operations an undo writes at a time.
const undoBatchSize = 256

// storeUndo holds what a store had before a write.
type storeUndo struct {
	set       *storeSet
	in        *store.Store
	backups   []storeBackup // what is written to it; empty for an import
	logs      map[storage.LogID]storage.LogState
	documents map[string]storage.Document
	messages  messageLogs
}

// guardedWrite writes to stores. It passes each of them through guard, which keeps it from filling its disk.
type guardedWrite func(guard func(target) transfer.Target) error

// withUndo calls write, which writes to the stores that are keys of backups. It undoes that after a failure.
func (s *storeSet) withUndo(
	ctx context.Context, backups map[*store.Store][]storeBackup, need spaceNeed, write guardedWrite,
) error {
	var undos []*storeUndo
	for in, parts := range backups {
		u, err := s.prepareUndo(ctx, in, parts)
		if err != nil {
			return err
		}
		if u != nil {
			undos = append(undos, u)
		}
	}
	brokenPipe := make(chan os.Signal, 1) // a message to a reader that has gone must not end the process here
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	defer signal.Stop(brokenPipe)
	watch := need.disks.Watch(need.written)
	failure := write(func(to target) transfer.Target {
		guarded := watch.Guard(ctx, to.store.Name(), to.Store, to.Opening.Gauge)
		return transfer.Target{Store: guarded, Opening: to.Opening}
	})
	watch.Release()
	if failure == nil {
		return nil
	}
	for _, u := range undos {
		if err := u.run(context.WithoutCancel(ctx)); err != nil {
			fmt.Fprintf(s.notes, "the changes to store %q cannot be undone: %v\n"+
				"The server does not start until this command has succeeded\n", u.in.Name(), err)
		}
	}
	return failure
}

// cancelOnHangup lets the end of a terminal session cancel a command like Ctrl-C, so that its write is undone.
func cancelOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) { // as under nohup
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// prepareUndo returns nil for a store that cannot be served as it is. An undo must not make that look complete.
func (s *storeSet) prepareUndo(ctx context.Context, in *store.Store, backups []storeBackup) (*storeUndo, error) {
	if errors.Is(in.Finished(ctx), store.ErrUnfinished) {
		return nil, nil
	}
	u := &storeUndo{set: s, in: in, backups: backups}
	var logsErr, documentsErr, messagesErr error
	u.logs, logsErr = logStates(ctx, in)
	u.documents, documentsErr = documentsOf(ctx, in)
	u.messages, messagesErr = messageLogsOf(ctx, in)
	err := cmp.Or(logsErr, documentsErr, messagesErr)
	if _, damaged := errors.AsType[*storage.DamageError](err); damaged || u.replacesLostLogs() {
		return nil, nil
	}
	return u, err
}

// replacesLostLogs reports whether the backups have streams that the store should have and lacks.
func (u *storeUndo) replacesLostLogs() bool {
	for _, b := range u.backups {
		for _, l := range b.Logs {
			where, _ := u.set.catalogue.Where(l.ID)
			_, exists := u.logs[l.ID]
			if where == u.in.Name() && !exists && l.ID == store.StreamOfLog(l.ID).MessageLog() {
				return true
			}
		}
	}
	return false
}

func documentsOf(ctx context.Context, in *store.Store) (map[string]storage.Document, error) {
	all := make(map[string]storage.Document)
	session, _ := in.Session()
	err := storage.EachDocument(ctx, session, func(d *storage.Document) error {
		all[string(d.Key)] = *d
		return nil
	})
	return all, err
}

func (u *storeUndo) run(ctx context.Context) error {
	session, _ := u.in.Session()
	_ = session.Sync(ctx) // the failed write may have batches under way; Reopen reports a store that stays stopped
	if _, err := session.Reopen(ctx); err != nil {
		return err
	}
	logs, err := logStates(ctx, u.in)
	if err != nil {
		return err
	}
	added, overwritten := u.changes(logs)
	complete, err := u.completeStreams(ctx, overwritten, logs)
	if err != nil {
		return err
	}
	lost := maps.Clone(overwritten)
	maps.DeleteFunc(lost, func(id store.StreamID, _ bool) bool { return complete[id] })
	var drops []storage.Op
	for id := range logs {
		if stream := store.StreamOfLog(id); added[stream] || lost[stream] {
			drops = append(drops, storage.Op{Kind: storage.Drop, Log: id})
		}
	}
	if err := u.apply(ctx, drops); err != nil { // this comes first, since it frees space
		return err
	}
	changes, marks, err := u.documentChanges(ctx, complete, lost)
	if err != nil {
		return err
	}
	if err := u.apply(ctx, changes); err != nil {
		return err
	}
	if err := u.settle(ctx, complete, lost); err != nil {
		return err
	}
	if err := u.apply(ctx, marks); err != nil {
		return err
	}
	if len(overwritten) == 0 && len(drops)+len(changes)+len(marks) > 0 {
		fmt.Fprintf(u.set.notes, "store %q is as it was before\n", u.in.Name())
	}
	return nil
}

// changes returns the streams that the write has added, and those that it has changed.
func (u *storeUndo) changes(now map[storage.LogID]storage.LogState) (added, overwritten streamSet) {
	added, overwritten = make(streamSet), make(streamSet)
	existed := make(streamSet)
	for id, before := range u.logs {
		existed[store.StreamOfLog(id)] = true
		if after, exists := now[id]; !exists || !sameTotals(before, after) {
			overwritten[store.StreamOfLog(id)] = true
		}
	}
	for id := range now {
		switch _, isOld := u.logs[id]; {
		case !existed[store.StreamOfLog(id)]:
			added[store.StreamOfLog(id)] = true
		case !isOld:
			overwritten[store.StreamOfLog(id)] = true
		}
	}
	return added, overwritten
}

func sameTotals(a, b storage.LogState) bool {
	return a.First == b.First && a.Last == b.Last && a.Count == b.Count && a.Bytes == b.Bytes
}

// completeStreams returns those of the streams whose logs are all as the backups have them.
func (u *storeUndo) completeStreams(
	ctx context.Context, streams streamSet, now map[storage.LogID]storage.LogState,
) (streamSet, error) {
	complete := maps.Clone(streams)
	session, _ := u.in.Session()
	for _, b := range u.backups {
		for i, l := range b.Logs {
			id := store.StreamOfLog(l.ID)
			if state, exists := now[l.ID]; !complete[id] || !exists || !sameTotals(state, l.LogState) {
				delete(complete, id)
				continue
			}
			digest, err := transfer.LogDigest(ctx, session, l.ID, 0)
			if err != nil {
				return nil, err
			}
			if digest != b.Report.Logs[i].Digest {
				delete(complete, id)
			}
		}
	}
	return complete, nil
}

// documentChanges returns the operations that put the documents back, and apart from them those that remove the marks.
func (u *storeUndo) documentChanges(
	ctx context.Context, complete, lost streamSet,
) (changes, marks []storage.Op, _ error) {
	wanted, err := u.wantedDocuments(complete, lost)
	if err != nil {
		return nil, nil, err
	}
	present, err := documentsOf(ctx, u.in)
	if err != nil {
		return nil, nil, err
	}
	for key, d := range wanted {
		if now, exists := present[key]; !exists || now.Revision != d.Revision || !bytes.Equal(now.Value, d.Value) {
			changes = append(changes, storage.Op{Kind: storage.Put, Document: d})
		}
		delete(present, key)
	}
	markPrefix := bytes.TrimSuffix(store.UnfinishedKey(storage.LogID{}), []byte(storage.LogID{}.String()))
	for _, d := range present {
		deletion := storage.Op{Kind: storage.Delete, Document: storage.Document{Key: d.Key}}
		if bytes.HasPrefix(d.Key, markPrefix) {
			marks = append(marks, deletion)
		} else {
			changes = append(changes, deletion)
		}
	}
	return changes, marks, nil
}

func (u *storeUndo) wantedDocuments(complete, lost streamSet) (map[string]storage.Document, error) {
	wanted := maps.Clone(u.documents)
	maps.DeleteFunc(wanted, func(key string, d storage.Document) bool {
		return lost.hasDocument(d.Key) || complete.hasDocument(d.Key) && strings.HasPrefix(key, consumerKeyPrefix)
	})
	if len(complete) == 0 {
		return wanted, nil
	}
	for _, b := range u.backups {
		err := transfer.Contents(b.content(), func(storage.LogID, *storage.Record) {}, func(d *storage.Document) {
			if complete.hasDocument(d.Key) {
				wanted[string(d.Key)] = *d
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return wanted, nil
}

func (set streamSet) hasDocument(key []byte) bool {
	id, ofStream := store.StreamOfDocument(key)
	return ofStream && set[id]
}

func (u *storeUndo) apply(ctx context.Context, ops []storage.Op) error {
	for batch := range slices.Chunk(ops, undoBatchSize) {
		if err := apply(ctx, u.in, batch...); err != nil {
			return err
		}
	}
	return nil
}

// settle prepares the store for a start with the streams that were overwritten, and names them.
func (u *storeUndo) settle(ctx context.Context, complete, lost streamSet) error {
	if len(complete)+len(lost) == 0 {
		return nil
	}
	kept := new(transfer.Report)
	for _, b := range u.backups {
		for _, l := range b.Report.Logs {
			if complete[store.StreamOfLog(l.ID)] {
				kept.Logs = append(kept.Logs, l)
			}
		}
	}
	for id := range complete {
		fmt.Fprintf(u.set.notes, "%s is as the backup has it\n", u.title(id))
	}
	for id := range lost {
		fmt.Fprintf(u.set.notes, "%s was being replaced, and is missing until a restore succeeds\n", u.title(id))
	}
	for _, id := range u.set.catalogue.In(u.in.Name()) {
		if !lost[store.StreamOfLog(id)] {
			continue
		}
		if err := u.set.catalogue.Forget(id); err != nil {
			return err
		}
	}
	return u.set.finishRestore(ctx, u.set.notes, u.in, u.messages, kept)
}

func (u *storeUndo) title(id store.StreamID) string {
	for _, b := range u.backups {
		for _, stream := range b.Streams {
			if stream.ID == id {
				return streamTitle(stream)
			}
		}
	}
	return "log " + printable.Line(u.messages.title(id))
}
