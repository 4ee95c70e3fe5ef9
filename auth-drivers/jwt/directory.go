package jwt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
)

const (
	suffix        = ".jwt"
	deletedSuffix = ".deleted"
	// cacheLimit is how many JWTs a cache keeps unless it is told.
	cacheLimit = 1000
)

// directory keeps account JWTs in files of one folder that belongs to this server
// alone: ACCOUNT.jwt, and nothing else is looked at.
type directory struct {
	path   string
	host   host.Host
	cache  bool  // takes only what is in use, and drops what is not
	limit  int64 // files, 0 for any number
	ttl    time.Duration
	delete bool
	hard   bool

	mu    sync.Mutex
	index map[string]entry // by account
}

// entry is a file as the index knows it. There are as many as accounts, so it is small.
type entry struct {
	sum           [sha256.Size]byte
	id            [sha256.Size / 2]byte // tells one ID of a JWT from another
	issued, until int64                 // Unix seconds; until is 0 for ever
	used          int64                 // Unix nanoseconds
}

// ended reports whether the document's time is over.
func (e *entry) ended(now time.Time) bool { return e.until != 0 && e.until <= now.Unix() }

// olderThan reports whether another document may take the place when servers compare.
func (e *entry) olderThan(other *entry) bool { return e.id != other.id && e.issued <= other.issued }

// idle is how long nobody asked for the document.
func (e *entry) idle(now time.Time) time.Duration { return time.Duration(now.UnixNano() - e.used) }

var (
	errFull     = errors.New("jwt store is full")
	errNoDelete = errors.New("delete must be enabled in server config")
)

// openDirectory reads the folder, which is made when it is not there.
func openDirectory(r *option.Settings, h host.Host) (*directory, error) {
	d := &directory{
		path: dirOption.Get(r), host: h, cache: typeOption.Get(r) == cacheResolver, limit: limitOption.Get(r),
		ttl: ttlOption.Get(r), delete: deleteOption.Get(r), hard: hardOption.Get(r), index: make(map[string]entry),
	}
	if d.cache && d.limit == 0 {
		d.limit = cacheLimit
	}
	if err := fsync.MkdirAll(d.path, 0o700); err != nil {
		return nil, fmt.Errorf("directory of the account resolver: %w", err)
	}
	files, err := os.ReadDir(d.path)
	if err != nil {
		return nil, fmt.Errorf("directory of the account resolver: %w", err)
	}
	for _, file := range files {
		if key, ok := strings.CutSuffix(file.Name(), suffix); ok && nkeys.IsValidPublicAccountKey(key) {
			d.enter(key)
		}
	}
	return d, nil
}

// enter indexes a file. One that is no account's JWT is told of and left alone.
func (d *directory) enter(key string) {
	text, err := d.read(key)
	var found *document
	if err == nil {
		found, err = readDocument(text)
	}
	if err == nil && found.key != key {
		err = errOther
	}
	if err != nil {
		d.host.Log().Warn(fmt.Sprintf("ignored %s of the account resolver: %v", key+suffix, err))
		return
	}
	d.index[key] = d.entry(found)
}

func (d *directory) entry(of *document) entry {
	id := sha256.Sum256([]byte(of.id))
	e := entry{sum: of.sum, issued: of.issued, until: of.expires, used: d.host.Now().UnixNano()}
	copy(e.id[:], id[:])
	return e
}

func (d *directory) file(key string) string { return filepath.Join(d.path, key+suffix) }

func (d *directory) read(key string) (string, error) {
	text, err := textfile.Read(d.file(key))
	return string(bytes.TrimSpace(text)), err
}

func (d *directory) load(_ context.Context, key string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e, ok := d.index[key]
	if !ok {
		return "", auth.ErrUnknownAccount
	}
	e.used = d.host.Now().UnixNano()
	d.index[key] = e
	return d.read(key)
}

func (d *directory) save(next *document, by auth.Origin, inUse bool) (auth.Saved, error) {
	saved := auth.Saved{Account: next.key}
	if d.cache && !inUse && by == auth.Pushed {
		saved.Skipped = true
		return saved, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	before, there := d.index[next.key]
	e := d.entry(next)
	if there && (before.sum == e.sum || by == auth.Copied && !before.olderThan(&e)) {
		return saved, nil
	}
	if !there && !d.roomLocked() {
		return saved, errFull
	}
	if err := d.write(next); err != nil {
		return saved, err
	}
	d.index[next.key] = e
	saved.Changed = true
	return saved, nil
}

// roomLocked reports whether another file may be added. A cache drops the one that
// was not used for the longest time.
func (d *directory) roomLocked() bool {
	if d.limit <= 0 || int64(len(d.index)) < d.limit {
		return true
	}
	if !d.cache {
		return false
	}
	var oldest string
	for key, e := range d.index {
		if oldest == "" || e.used < d.index[oldest].used {
			oldest = key
		}
	}
	return d.dropLocked(oldest) == nil
}

// write puts a JWT in place, whole or not at all.
func (d *directory) write(next *document) error {
	return fsync.WriteShared(d.file(next.key), []byte(next.text))
}

// list purges what is over and returns the rest.
func (d *directory) list() ([]auth.Kept, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.host.Now()
	var kept []auth.Kept
	for key, e := range d.index {
		if e.ended(now) || d.ttl > 0 && e.idle(now) >= d.ttl {
			if err := d.dropLocked(key); err != nil {
				return nil, err
			}
			continue
		}
		kept = append(kept, auth.Kept{Account: key, Sum: e.sum})
	}
	slices.SortFunc(kept, func(a, b auth.Kept) int { return strings.Compare(a.Account, b.Account) })
	return kept, nil
}

// dropLocked forgets a JWT for good.
func (d *directory) dropLocked(key string) error {
	delete(d.index, key)
	return unlessAbsent(os.Remove(d.file(key)))
}

// unlessAbsent is the error of taking a file away: none if it was not there.
func unlessAbsent(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// remove takes a JWT away as a request wants it.
func (d *directory) remove(key string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cache || d.hard {
		return errors.Join(d.dropLocked(key), unlessAbsent(fsync.Dir(d.path)))
	}
	delete(d.index, key)
	return unlessAbsent(fsync.Rename(d.file(key), d.file(key)+deletedSuffix))
}

func (d *directory) deletes() error {
	if d.cache || d.delete {
		return nil
	}
	return errNoDelete
}

func (*directory) shared() bool       { return true }
func (*directory) awaitsSystem() bool { return true }
func (*directory) close() error       { return nil }
