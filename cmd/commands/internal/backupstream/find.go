package backupstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// Selection names a stream. Without an account, only one account may have that name.
type Selection struct {
	Account, Name string
	Keys          transfer.Keys
}

// Found is a stream of a verified backup.
type Found struct {
	transfer.Origin
	serverbackup.Stream
	store *overlay
	spool *datafile.Spool // may be nil
}

// Close releases the stream's temporary copy.
func (f *Found) Close() {
	if f.spool != nil {
		f.spool.Close()
	}
}

// CountBefore returns how many messages at the start of the stream are older than a time. Call it before Archive.
func (f *Found) CountBefore(t time.Time) (count uint64, _ error) {
	err := f.store.logs[f.ID.MessageLog()].each(storage.Range{Last: f.Last}, false, func(r *storage.Record) bool {
		isOlder := r.Time < t.UnixNano()
		if isOlder {
			count++
		}
		return isOlder
	})
	return count, err
}

// Find verifies a backup and returns one of its streams. That reads from the input if the file has its clear
// text, and otherwise from a spool.
func Find(ctx context.Context, in *datafile.Input, wanted Selection, place datafile.Place) (_ *Found, err error) {
	found := new(Found)
	defer func() {
		if err != nil {
			found.Close()
		}
	}()
	c := &collector{copies: make(map[copyID]*overlay), wants: wanted.mayHaveLabel}
	var records io.ReaderAt = in.Plain()
	var part *serverbackup.Store
	var stream serverbackup.Stream
	switch {
	case in.Plain() != nil:
		part, stream, err = wanted.scan(ctx, in, c.visitor)
	case !in.IsPipe(): // another pass costs less than a copy of all logs that have no label
		part, stream, err = wanted.scan(ctx, in, nil)
	}
	if err != nil {
		return nil, err
	}
	if in.Plain() == nil || part.IsSealed {
		if part != nil {
			messages := stream.ID.MessageLog()
			c.wants = func(l *storage.LogInfo) bool { return l.ID == messages }
		}
		found.spool, err = datafile.NewSpool(place)
		if err != nil {
			return nil, err
		}
		c.spool = found.spool
		records = found.spool
		clear(c.copies)
		part, stream, err = wanted.scan(ctx, in, c.visitor)
		if err != nil {
			return nil, err
		}
	}
	found.Stream = stream
	found.Origin = part.Origin
	found.store = c.copies[copyID{stream.Store, stream.ID}]
	if found.store == nil {
		return nil, fmt.Errorf("the label of stream %q does not match its name", stream.Name)
	}
	found.store.complete(part.Logs, records)
	return found, nil
}

// mayHaveLabel reports whether a message log may be the stream's. The logs of a sealed store have no labels, and
// the label of a reassigned stream has its former account.
func (s Selection) mayHaveLabel(l *storage.LogInfo) bool {
	return l.Label == "" || strings.Contains(l.Label, "/"+s.Name+" ")
}

// scan verifies the backup, and returns the stream with the part that has it.
func (s Selection) scan(
	ctx context.Context, in *datafile.Input, visitors serverbackup.Visitors,
) (part *serverbackup.Store, chosen serverbackup.Stream, _ error) {
	from, err := in.Reader()
	if err != nil {
		return nil, chosen, err
	}
	archive, err := serverbackup.Scan(ctx, from, s.Keys, visitors)
	locked, lacksKeys := errors.AsType[*serverbackup.LockedError](err)
	if lacksKeys && s.Account != "" { // without an account, a locked store may have another stream of that name
		archive = locked.Rest
	} else if lacksKeys {
		return nil, chosen, fmt.Errorf("%w.\nIf the stream is in another store, name its account with --account", err)
	} else if err != nil {
		return nil, chosen, err
	}
	var accounts []string
	for _, candidate := range archive.Stores {
		for _, stream := range candidate.Streams {
			if stream.Name != s.Name {
				continue
			}
			accounts = append(accounts, printable.Line(stream.Account))
			inAccount := s.Account == "" || s.Account == stream.Account
			// A server of a cluster may still have the old copy of a stream that was created again.
			if inAccount && (part == nil || stream.Created.After(chosen.Created)) {
				part = candidate
				chosen = stream
			}
		}
	}
	if part == nil && lacksKeys {
		return nil, chosen, locked
	}
	slices.Sort(accounts)
	return part, chosen, s.checkMatches(part != nil, slices.Compact(accounts))
}

// checkMatches fails unless the selection is one stream. accounts are all that have a stream of its name.
func (s Selection) checkMatches(found bool, accounts []string) error {
	list := strings.Join(accounts, ", ")
	switch {
	case len(accounts) == 0:
		return fmt.Errorf("it has no stream %q. `trellis store inspect --from FILE` lists its streams. "+
			"In a cluster, try the backups of the other servers", s.Name)
	case !found:
		return fmt.Errorf("it has no stream %q in account %q, only in %s", s.Name, s.Account, list)
	case len(accounts) > 1 && s.Account == "":
		return fmt.Errorf("the accounts %s each have a stream %q: choose one with --account", list, s.Name)
	}
	return nil
}

// copyID identifies the copy of a stream in one store.
type copyID struct {
	store  string
	stream store.StreamID
}

// moveKind is the first letter of the document of a stream that is moving; see the engine's package layout.
const moveKind = 'm'

// collector notes where the records of some streams are, and keeps their documents. The names of the streams come last
// in a backup, so it takes all that may be the wanted one.
type collector struct {
	wants  func(messages *storage.LogInfo) bool
	spool  *datafile.Spool // nil if the records stay in the backup
	copies map[copyID]*overlay
}

func (c *collector) visitor(name string, partOffset int64) transfer.Visitor {
	var current *log // nil unless the log is wanted
	return transfer.Visitor{
		Log: func(l *storage.LogInfo) { current = c.addLog(copyID{name, store.StreamOfLog(l.ID)}, l) },
		Records: func(_ storage.LogID, records []storage.Record, encoded []byte, offset int64) error {
			if current == nil {
				return nil
			}
			return c.addChunk(current, records, encoded, partOffset+offset)
		},
		Document: func(d *storage.Document) {
			id, ofStream := store.StreamOfDocument(d.Key)
			if in := c.copies[copyID{name, id}]; in != nil && ofStream && d.Key[0] != moveKind {
				in.put(d)
			}
		},
	}
}

// addLog relies on the message log being the first of a stream's logs.
func (c *collector) addLog(id copyID, l *storage.LogInfo) *log {
	if l.ID == id.stream.MessageLog() && c.wants(l) {
		c.copies[id] = newOverlay()
	}
	if c.copies[id] == nil {
		return nil
	}
	return c.copies[id].create(l.ID, l.Label)
}

func (c *collector) addChunk(to *log, records []storage.Record, encoded []byte, offset int64) (err error) {
	if c.spool != nil {
		offset = c.spool.Size()
		_, err = c.spool.Write(encoded)
	}
	to.chunks = append(to.chunks, chunk{
		First: records[0].Seq, Last: records[len(records)-1].Seq,
		offset: offset, size: len(encoded), checksum: crc32.ChecksumIEEE(encoded),
	})
	return err
}

func cloneDocument(d *storage.Document) storage.Document {
	return storage.Document{Key: bytes.Clone(d.Key), Value: bytes.Clone(d.Value), Revision: d.Revision}
}
