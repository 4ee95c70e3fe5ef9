package jwt

import (
	"bytes"
	"cmp"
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
	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
)

const (
	suffix = ".jwt"
	// cacheLimit is the default number of JWTs in a cache.
	cacheLimit = 1000
)

// directory stores account JWTs as files ACCOUNT.jwt in a directory that only this server uses. Besides those,
// it reads only its tombstones.
type directory struct {
	path   string
	host   host.Host
	trust  *trust
	cache  bool  // stores only accounts in use, and evicts unused ones
	limit  int64 // maximum number of files; 0 for no limit
	ttl    time.Duration
	delete bool
	hard   bool

	mu        sync.Mutex
	index     map[string]entry     // by account
	deleted   map[string]*deletion // the latest of each account
	expired   map[string]int64     // when the expired JWT of an account was issued
	preloaded map[string]int64     // when the preloaded JWT of an account was issued; only in a cache

	lastWritten *deletion // one request may name many accounts
}

// entry is the index entry of a file. It is kept small, because there is one per account.
type entry struct {
	sum             [sha256.Size]byte
	id              [sha256.Size / 2]byte // truncated hash of the JWT's ID
	issued, expires int64                 // Unix seconds; expires is 0 for never
	used            int64                 // Unix nanoseconds
	revoked         int32                 // number of revocations
	trusted         bool                  // its signer is
}

// expired reports whether the JWT has expired.
func (e *entry) expired(now time.Time) bool { return e.expires != 0 && e.expires <= now.Unix() }

// olderThan reports whether other replaces e when servers synchronize. Within one second, revocations decide.
func (e *entry) olderThan(other *entry) bool {
	order := cmp.Or(cmp.Compare(e.issued, other.issued), cmp.Compare(e.revoked, other.revoked))
	return order < 0 || order == 0 && e.id != other.id
}

// idle returns the time since the JWT was last used.
func (e *entry) idle(now time.Time) time.Duration { return time.Duration(now.UnixNano() - e.used) }

var (
	errFull     = errors.New("jwt store is full")
	errNoDelete = errors.New("delete must be enabled in server config")
)

// openDirectory indexes the directory, and creates it if necessary.
func openDirectory(r *option.Settings, h host.Host, t *trust) (*directory, error) {
	d := &directory{
		path: dirOption.Get(r), host: h, cache: typeOption.Get(r) == cacheResolver, limit: limitOption.Get(r),
		ttl: ttlOption.Get(r), delete: deleteOption.Get(r), hard: hardOption.Get(r), index: make(map[string]entry),
		trust: t, deleted: make(map[string]*deletion), expired: make(map[string]int64),
		preloaded: make(map[string]int64),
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
		if key, ok := strings.CutSuffix(file.Name(), suffix); ok && nkeys.IsValidAccountID(key) {
			d.indexFile(key)
		}
	}
	for _, file := range files {
		err := d.indexTombstone(file.Name())
		switch {
		case err == nil:
		case filepath.Ext(file.Name()) == deletionSuffix:
			return nil, fmt.Errorf("%s of the account resolver: %w: restore the file, or remove it and delete its "+
				"accounts again", file.Name(), err)
		default:
			h.Log().Warn(fmt.Sprintf("ignored %s of the account resolver: %v", file.Name(), err))
		}
	}
	return d, nil
}

// preload stores a JWT of the configuration, unless a later JWT or a deletion has replaced it.
func (d *directory) preload(doc *document) error {
	if d.cache {
		d.preloaded[doc.key] = doc.issued
	}
	_, err := d.save(doc, auth.Copied, true)
	if errors.Is(err, errOutdated) || errors.Is(err, errUnknownIssuer) {
		d.host.Log().Info(fmt.Sprintf("resolver_preload of %s is not used: %v", doc.key, err))
		return nil
	}
	return err
}

// indexFile adds a file to the index. A file that is not the account's JWT is logged and left in place.
func (d *directory) indexFile(key string) {
	text, err := d.read(key)
	var found *document
	if err == nil {
		found, err = d.trust.readDocument(text)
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
	e.revoked = int32(doc.revoked)
	e.trusted = d.trust.checkSigner(doc) == nil
	return e
}

func (d *directory) file(key string) string { return filepath.Join(d.path, key+suffix) }

func (d *directory) read(key string) (string, error) { return readText(d.file(key)) }

func readText(path string) (string, error) {
	text, err := textfile.Read(path)
	return string(bytes.TrimSpace(text)), err
}

func (d *directory) load(_ context.Context, key string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if account, isExpired := strings.CutPrefix(key, issuetime.ExpiredPrefix); isExpired && d.expired[account] != 0 {
		return readText(d.file(account) + expiredSuffix)
	}
	if account, isDeletion := strings.CutPrefix(key, auth.DeletionPrefix); isDeletion && d.deleted[account] != nil {
		return d.deleted[account].text, nil
	}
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
	d.mu.Lock()
	defer d.mu.Unlock()
	before, exists := d.index[next.key]
	if d.cache && !inUse && !exists && by == auth.Pushed {
		saved.Skipped = true
		return saved, nil
	}
	if err := d.checkTombstonesLocked(next); err != nil {
		return saved, err
	}
	e := d.entry(next)
	if by == auth.Copied && d.ignoresExpiredLocked(next.key, &e) {
		return saved, nil
	}
	switch {
	case !exists:
	case e.trusted && !before.trusted && (by == auth.Pushed || e.issued >= before.issued): // its key was withdrawn
	case before.trusted && !e.trusted:
		return saved, errUnknownIssuer
	case by == auth.Pushed && issuetime.Corrects(e.issued, before.issued, d.host.Now()):
	case e.issued < before.issued:
		return saved, olderError(e.issued, before.issued)
	case before.sum == e.sum, by == auth.Copied && !before.olderThan(&e):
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
		if d.mayEvictLocked(key) && (oldest == "" || e.used < d.index[oldest].used) {
			oldest = key
		}
	}
	return oldest == "" || d.dropLocked(oldest) == nil
}

// mayEvictLocked is false for a JWT whose place an older, preloaded one would take at the next start.
func (d *directory) mayEvictLocked(key string) bool {
	issued, isPreloaded := d.preloaded[key]
	return !isPreloaded || d.index[key].issued <= issued
}

// asCache returns a store if it is a cache, and otherwise nil.
func asCache(s store) *directory {
	d, isDirectory := s.(*directory)
	if !isDirectory || !d.cache {
		return nil
	}
	return d
}

// wasEvicted reports whether a JWT that a store lacks is still current, because the store is a cache that knows of no
// expiry or deletion. last may be nil.
func wasEvicted(s store, last *document) bool {
	d := asCache(s)
	if d == nil || last == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.entry(last)
	return !e.expired(d.host.Now()) && d.checkTombstonesLocked(last) == nil
}

// write stores a JWT atomically.
func (d *directory) write(next *document) error {
	return fsync.WriteShared(d.file(next.key), []byte(next.text))
}

// list removes expired and idle JWTs, and returns the rest and the tombstones.
func (d *directory) list() ([]auth.Kept, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.host.Now()
	kept := d.deletionsLocked()
	for key, e := range d.index {
		var err error
		switch isIdle := d.ttl > 0 && e.idle(now) >= d.ttl; {
		case e.expired(now):
			err = d.expireLocked(key)
		case isIdle && d.mayEvictLocked(key):
			err = d.dropLocked(key)
		default:
			kept = append(kept, auth.Kept{Account: key, Sum: e.sum})
		}
		if err != nil {
			return nil, err
		}
	}
	kept = append(kept, d.expiriesLocked()...)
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

func (d *directory) checkDelete() error {
	if d.cache || d.delete {
		return nil
	}
	return errNoDelete
}

func (*directory) shared() bool       { return true }
func (*directory) awaitsSystem() bool { return true }
func (*directory) close() error       { return nil }
