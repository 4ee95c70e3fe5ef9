package store

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// marks reads the server's high-water marks.
func (s *storeSet) marks() *highwater.Table {
	dir := ""
	if configured.StoreDir(s.options) {
		dir = store.Directory(s.options)
	}
	marks, err := highwater.Open(dir)
	if err != nil {
		s.log.Warn("Some high-water marks cannot be read", "error", err)
	}
	return marks
}

// recordImported is recordLocations, and also forgets the high-water marks of the streams. A stream that was set aside
// keeps its mark: the cluster still waits for it.
func (s *storeSet) recordImported(in *store.Store, report *transfer.Report) error {
	if err := s.recordLocations(in, report); err != nil {
		return err
	}
	marks, setAside := s.marks(), s.setAside(in.Name())
	for _, l := range report.Logs {
		if id := store.StreamOfLog(l.ID); l.ID == id.MessageLog() && !setAside[id] {
			marks.Forget(id)
		}
	}
	return marks.Save(marks.Unsaved())
}

// streamSet is a set of streams.
type streamSet map[store.StreamID]bool

// setAside returns the streams that wait for the former files of a store.
func (s *storeSet) setAside(name string) streamSet {
	set := make(streamSet)
	for _, id := range s.catalogue.SetAside(name) {
		set[id] = true
	}
	return set
}

// messageLogs holds the message log of each stream in a store.
type messageLogs map[store.StreamID]messageLog

type messageLog struct {
	storage.LogInfo
	replicated bool
	hasLosses  bool
	// unfinished is set if a restore of the store was interrupted, so that the log may be from there.
	unfinished bool
}

func messageLogsOf(ctx context.Context, in *store.Store) (messageLogs, error) {
	logs, withLosses := make(messageLogs), streamsWithLosses(ctx, in)
	unfinished := errors.Is(in.Finished(ctx), store.ErrUnfinished)
	session, _ := in.Session()
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		id := store.StreamOfLog(l.ID)
		messages, found := logs[id] // it is listed before the Raft log
		if l.ID == id.MessageLog() {
			logs[id] = messageLog{LogInfo: *l, hasLosses: withLosses[id], unfinished: unfinished}
		} else if found && l.ID == raftLog(id) {
			messages.replicated = true
			logs[id] = messages
		}
		return nil
	})
	return logs, err
}

// title names a stream's message log.
func (logs messageLogs) title(id store.StreamID) string {
	return cmp.Or(logs[id].Label, id.MessageLog().String())
}

// describeGap says what lies between the end of the log and a higher mark.
func (l messageLog) describeGap(mark uint64, title string) string {
	gap := fmt.Sprintf("%d to %d of %s", l.Last+1, mark, title)
	if l.replicated {
		return "may lack " + gap + ", which are lost unless its Raft log or another server has them"
	}
	return "lacks " + gap
}

// streamsWithLosses returns the streams of a store whose documents record lost messages. It skips what cannot be read,
// so that a damaged store can be replaced.
func streamsWithLosses(ctx context.Context, in *store.Store) streamSet {
	set := make(streamSet)
	session, _ := in.Session()
	_ = storage.EachDocument(ctx, session, func(d *storage.Document) error {
		var stream struct{ Dropped []json.RawMessage } // see the engine's streamDocument
		id, ofStream := store.StreamOfDocument(d.Key)
		if ofStream && json.Unmarshal(d.Value, &stream) == nil && len(stream.Dropped) > 0 {
			set[id] = true
		}
		return nil
	})
	return set
}
