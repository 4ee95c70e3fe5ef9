package stan

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/plugins/migration/stanstore"
	"github.com/trellismq/trellis/plugins/streaming/importer"
)

// The files of a store. Each channel is a folder with a subscription file and slices of messages.
const (
	serverFile        = "server.dat"
	clientsFile       = "clients.dat"
	subscriptionsFile = "subs.dat"
	slicePrefix       = "msgs."
	sliceSuffix       = ".dat"
	indexSuffix       = ".idx"
	indexRecordSize   = 32
)

// Record types in the client file.
const (
	clientAdded = iota + 1
	clientDeleted
)

// Record types in a subscription file.
const (
	subscriptionCreated = iota + 1
	subscriptionUpdated
	subscriptionDeleted
	messageAcknowledged
	messageSent
)

// fileSource is a FILE store.
type fileSource struct {
	dir   string // for messages
	files fs.FS
}

// Dir returns the FILE store in a directory, which need not exist.
func Dir(dir string) Source { return &fileSource{dir, os.DirFS(dir)} }

func (s *fileSource) String() string { return s.dir }
func (s *fileSource) Close() error   { return nil }

// layout lists the data files of a store.
type layout struct {
	sizes    map[string]int64 // by path within the store
	channels []channelFiles
}

type channelFiles struct {
	name   string
	slices []string // paths, oldest first
}

func (s *fileSource) layout() (*layout, error) {
	l := &layout{sizes: make(map[string]int64)}
	entries, err := fs.ReadDir(s.files, ".")
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case err != nil || name == stanstore.Folder:
		case name == serverFile && !entry.IsDir() || name == clientsFile && !entry.IsDir():
			err = s.measure(l, name)
		case entry.IsDir():
			if err = s.listChannel(l, name); name == "lost+found" && errors.Is(err, fs.ErrPermission) {
				err = nil // the root of a file system
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.dir, err)
	}
	return l, nil
}

func (s *fileSource) measure(l *layout, name string) error {
	info, err := fs.Stat(s.files, name)
	if err == nil {
		l.sizes[name] = info.Size()
	}
	return err
}

// listChannel adds a folder to the layout, if it holds any file of a channel.
func (s *fileSource) listChannel(l *layout, name string) error {
	entries, err := fs.ReadDir(s.files, name)
	if err != nil {
		return err
	}
	channel, before := channelFiles{name: name}, len(l.sizes)
	numbers := make(map[string]uint64)
	for _, entry := range entries {
		file := path.Join(name, entry.Name())
		if rest, ok := strings.CutPrefix(entry.Name(), slicePrefix); ok && strings.HasSuffix(rest, sliceSuffix) {
			if numbers[file], err = strconv.ParseUint(strings.TrimSuffix(rest, sliceSuffix), 10, 64); err != nil {
				return fmt.Errorf("message log has an invalid name: %s", file)
			}
			channel.slices = append(channel.slices, file)
		} else if entry.Name() != subscriptionsFile {
			continue
		}
		if err := s.measure(l, file); err != nil {
			return err
		}
	}
	if len(l.sizes) > before {
		slices.SortFunc(channel.slices, func(a, b string) int { return cmp.Compare(numbers[a], numbers[b]) })
		l.channels = append(l.channels, channel)
	}
	return nil
}

// Fingerprint hashes the names and sizes of the data files, so a copy of the directory has the same one.
func (s *fileSource) Fingerprint(context.Context) (string, error) {
	l, err := s.layout()
	if err != nil || len(l.sizes) == 0 {
		return "", err
	}
	return fmt.Sprintf("file:%x", sha256.Sum256(fmt.Appendf(nil, "%v", l.sizes))), nil // fmt sorts the keys
}

func (s *fileSource) info(_ context.Context, r *reader) (info *serverInfo, err error) {
	f := s.openRecords(serverFile, false, &r.Options)
	if f.next() {
		if info, err = decodeServerInfo(f.payload); err != nil {
			f.fail(err)
		}
	}
	return info, f.close()
}

func (s *fileSource) read(ctx context.Context, r *reader) error {
	l, err := s.layout()
	if err != nil {
		return err
	}
	for _, channel := range l.channels {
		for _, slice := range channel.slices {
			r.total += uint64(l.sizes[slice])
		}
	}
	if err := s.readClients(r); err != nil {
		return err
	}
	for _, channel := range l.channels {
		if err := s.readChannel(ctx, r, channel); err != nil {
			return err
		}
	}
	return nil
}

func (s *fileSource) readClients(r *reader) error {
	clients := make(map[string]importer.ImportedClient)
	f := s.openRecords(clientsFile, true, &r.Options)
	for f.next() {
		switch c, err := decodeClient(f.payload); {
		case err != nil:
			f.fail(err)
		case f.kind == clientAdded:
			clients[c.ID] = c
		case f.kind == clientDeleted:
			delete(clients, c.ID)
		default:
			f.fail(fmt.Errorf("unknown record type %d", f.kind))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		r.addClient(clients[id])
	}
	return f.close()
}

func (s *fileSource) readChannel(ctx context.Context, r *reader, channel channelFiles) error {
	if err := r.beginChannel(ctx, channel.name); err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(s.dir, channel.name), err)
	}
	for _, slice := range channel.slices {
		if err := s.readSlice(ctx, r, slice); err != nil {
			return err
		}
	}
	subscriptions := make(map[uint64]*subscription)
	f := s.openRecords(path.Join(channel.name, subscriptionsFile), true, &r.Options)
	for f.next() {
		if err := replay(subscriptions, f.kind, f.payload); err != nil {
			f.fail(err)
		}
	}
	if err := f.close(); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(subscriptions)) {
		r.addSubscription(subscriptions[id])
	}
	return r.endChannel(ctx, r.last)
}

// readSlice reads the messages of one file. It needs no index, but warns if the index knows more messages.
func (s *fileSource) readSlice(ctx context.Context, r *reader, name string) error {
	f := s.openRecords(name, false, &r.Options)
	before, count := r.done, int64(0)
	for ; f.next(); count++ {
		m, err := r.message(f.payload)
		if err == nil && r.last != 0 && m.Sequence != r.last+1 && !r.TruncateBadEOF {
			err = fmt.Errorf("messages %d to %d are missing before this one", r.last+1, m.Sequence-1)
		}
		if err != nil {
			f.fail(err)
			break
		}
		r.done = before + uint64(f.end)
		if err := r.addMessage(ctx, m); err != nil {
			return errors.Join(err, f.close())
		}
	}
	if index, err := fs.Stat(s.files, strings.TrimSuffix(name, sliceSuffix)+indexSuffix); err == nil && f.err == nil {
		if indexed := (index.Size() - versionSize) / indexRecordSize; indexed > count {
			r.Log.Warn(fmt.Sprintf("%s holds %d messages, but its index has room for %d", f.name, count, indexed))
		}
	}
	return f.close()
}

// replay applies one record of a subscription file.
func replay(subscriptions map[uint64]*subscription, kind byte, record []byte) error {
	if kind == subscriptionCreated || kind == subscriptionUpdated {
		s, err := decodeSubscription(record)
		if old := subscriptions[s.id]; old != nil && kind == subscriptionUpdated {
			s.pending = old.pending
		}
		subscriptions[s.id] = s
		return err
	}
	f, err := decode(record)
	id, seq := f[subUpdateID].number, f[subUpdateSequence].number
	switch s := subscriptions[id]; {
	case kind != subscriptionDeleted && kind != messageSent && kind != messageAcknowledged:
		return fmt.Errorf("unknown record type %d", kind)
	case s == nil:
	case kind == subscriptionDeleted:
		delete(subscriptions, id)
	case kind == messageSent:
		s.sent(seq)
	default:
		delete(s.pending, seq)
	}
	return err
}
