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
	// cacheLimit is the default number of JWTs in a cache.
	cacheLimit = 1000
)

// directory stores account JWTs as files ACCOUNT.jwt in a directory that only this server uses. It ignores other files.
type directory struct {
	path   string
	host   host.Host
	cache  bool  // stores only accounts in use, and evicts unused ones
	limit  int64 // maximum number of files; 0 for no limit
	ttl    time.Duration
	delete bool
	hard   bool

	mu    sync.Mutex
	index map[string]entry // by account
}

// entry is the index entry of a file. It is kept small, because there is one per account.
type entry struct {
	sum             [sha256.Size]byte
	id              [sha256.Size / 2]byte // truncated hash of the JWT's ID
	issued, expires int64                 // Unix seconds; expires is 0 for never
	used            int64                 // Unix nanoseconds
}

// expired reports whether the JWT has expired.
func (e *entry) expired(now time.Time) bool { return e.expires != 0 && e.expires <= now.Unix() }

// olderThan reports whether other replaces e when servers synchronize.
func (e *entry) olderThan(other *entry) bool { return e.id != other.id && e.issued <= other.issued }

// idle returns the time since the JWT was last used.
func (e *entry) idle(now time.Time) time.Duration { return time.Duration(now.UnixNano() - e.used) }

var (
	errFull     = errors.New("jwt store is full")
	errNoDelete = errors.New("delete must be enabled in server config")
)

// openDirectory indexes the directory, and creates it if necessary.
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
			d.indexFile(key)
		}
	}
	return d, nil
}

// indexFile adds a file to the index. A file that is not the account's JWT is logged and left in place.
func (d *directory) indexFile(key string) {
	text, err := d.read(key)
	var found *document
	if err == nil {
		found, err = readDocument(text)
	}
	if err == nil && found.key != key {
		err = errWrongAccount
	}
	if err != nil {
		d.host.Log().Warn(fmt.Sprintf("ignored %s of the account resolver: %v", key+suffix, err))
		return
	}
	d.index[key] = d.entry(found)
}

func (d *directory) entry(doc *document) entry {
	id := sha256.Sum256([]byte(doc.id))
	e := entry{sum: doc.sum, issued: doc.issued, expires: doc.expires, used: d.host.Now().UnixNano()}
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
	before, exists := d.index[next.key]
	e := d.entry(next)
	if exists && (before.sum == e.sum || by == auth.Copied && !before.olderThan(&e)) {
		return saved, nil
	}
	if !exists && !d.makeRoomLocked() {
		return saved, errFull
	}
	if err := d.write(next); err != nil {
		return saved, err
	}
	d.index[next.key] = e
	saved.Changed = true
	return saved, nil
}

// makeRoomLocked reports whether another file may be added. A full cache evicts the least recently used one.
func (d *directory) makeRoomLocked() bool {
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

// write stores a JWT atomically.
func (d *directory) write(next *document) error {
	return fsync.WriteShared(d.file(next.key), []byte(next.text))
}

// list removes expired and idle JWTs, and returns the rest.
func (d *directory) list() ([]auth.Kept, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.host.Now()
	var kept []auth.Kept
	for key, e := range d.index {
		if e.expired(now) || d.ttl > 0 && e.idle(now) >= d.ttl {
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

// dropLocked deletes a JWT's file and index entry.
func (d *directory) dropLocked(key string) error {
	delete(d.index, key)
	return ignoreNotExist(os.Remove(d.file(key)))
}

// ignoreNotExist returns nil if err reports a missing file, and otherwise err.
func ignoreNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// remove deletes a JWT on request, or renames its file if deletes are soft.
func (d *directory) remove(key string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cache || d.hard {
		return errors.Join(d.dropLocked(key), ignoreNotExist(fsync.Dir(d.path)))
	}
	delete(d.index, key)
	return ignoreNotExist(fsync.Rename(d.file(key), d.file(key)+deletedSuffix))
}

func (d *directory) checkDelete() error {
	if d.cache || d.delete {
		return nil
	}
	return errNoDelete
}

func (*directory) shared() bool       { return true }
func (*directory) awaitsSystem() bool { return true }
func (*directory) close() error       { return nil }
