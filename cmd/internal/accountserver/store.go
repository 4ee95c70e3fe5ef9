package accountserver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/internal/base/jwtread"
)

// store holds the account JWTs of a folder. It serves reads from memory, and rereads a file when the watcher reports a
// change. It is safe for concurrent use.
type store struct {
	layout
	readOnly bool
	trusted  func(issuer string) bool
	keys     func() jwtread.Keys // of the operator

	writing sync.Mutex // held while a file and the index change
	mu      sync.RWMutex
	index   map[string]entry  // by account
	paths   map[string]string // account by file
}

// entry is a JWT and the file that it is in.
type entry struct {
	*document
	path string
}

var (
	errReadOnly = errors.New("the store is read-only")
	errOlder    = errors.New("jwt is older than the stored jwt, it must be re-issued")
)

// openStore checks that the folder exists, and creates it unless it is read-only. It loads no JWT.
func openStore(o *Store) (*store, error) {
	s := &store{index: make(map[string]entry), paths: make(map[string]string)}
	s.trusted = func(string) bool { return true }
	s.keys = func() jwtread.Keys { return nil }
	s.readOnly = o.ReadOnly || o.NSC != ""
	folder := o.Dir
	if o.NSC != "" {
		folder = o.NSC
	}
	root, err := abspath.Of(folder)
	if err != nil {
		return nil, err
	}
	if former := abspath.BesideLink(folder, ""); isFolder(former) && !isFolder(root) {
		return nil, fmt.Errorf("directory of the JWTs: %s does not exist, but %s does, which an earlier release may "+
			"have used: move it, or give an absolute path", root, former)
	}
	s.layout = layout{root: root, nsc: o.NSC != "", shard: o.Shard && o.NSC == ""}
	if !s.readOnly {
		if err := fsync.MkdirAll(root, 0o700); err != nil {
			return nil, fmt.Errorf("directory of the JWTs: %w", err)
		}
	}
	if _, err := s.folders(); err != nil {
		return nil, fmt.Errorf("directory of the JWTs: %w", err)
	}
	return s, nil
}

// inherit copies the index of the store that s replaces in a reload, so that older files stay ignored. s must not be
// in use yet.
func (s *store) inherit(previous *store) {
	if s.layout != previous.layout {
		return
	}
	previous.mu.RLock()
	defer previous.mu.RUnlock()
	s.index = maps.Clone(previous.index)
	s.paths = maps.Clone(previous.paths)
}

// load returns the JWT of an account, nil when there is none.
func (s *store) load(key string) *document {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.index[key].document
}

// list returns all JWTs, ordered by account.
func (s *store) list() []*document {
	s.mu.RLock()
	all := make([]*document, 0, len(s.index))
	for _, e := range s.index {
		all = append(all, e.document)
	}
	s.mu.RUnlock()
	slices.SortFunc(all, func(a, b *document) int { return strings.Compare(a.key, b.key) })
	return all
}

// visit calls f for each JWT, until it fails. No JWT changes meanwhile.
func (s *store) visit(f func(*document) error) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	for _, d := range s.list() {
		if err := f(d); err != nil {
			return err
		}
	}
	return nil
}

// hash returns the XOR of the digests of all unexpired JWTs, which resolvers compare.
func (s *store) hash() (all [sha256.Size]byte) {
	now := time.Now()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.index {
		if e.expired(now) {
			continue
		}
		for i, b := range e.sum {
			all[i] ^= b
		}
	}
	return all
}

// isOutdated reports whether the stored or the expired JWT of an account was issued later than d, by a key that is
// still trusted.
func (s *store) isOutdated(d *document) bool {
	before := s.loadLast(d.key)
	return before != nil && issuetime.Outdated(d.issued, before.issued, time.Now()) && s.trusted(before.issuer)
}

// loadLast returns the stored JWT of an account, or else the one that expire has taken out of the store, or nil.
func (s *store) loadLast(key string) *document {
	if d := s.load(key); d != nil {
		return d
	}
	text, err := readJWT(s.file(key) + expiredSuffix)
	if err != nil {
		return nil
	}
	d, _ := readDocument(text, s.keys()) // nil if the file is damaged
	return d
}

// save stores a JWT, or returns errOlder.
func (s *store) save(d *document) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.saveLocked(d)
}

// post is save for a JWT that anybody may have sent, and so may have fetched earlier. Issue times do not order the JWTs
// of one second, so it must then keep every revocation, and must not have been replaced before.
func (s *store) post(d *document) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	before := s.loadLast(d.key)
	if before == nil || before.issued != d.issued || before.sum == d.sum || !s.trusted(before.issuer) {
		return s.saveLocked(d)
	}
	replaced, err := s.wasReplaced(d)
	if err != nil {
		return err
	}
	if replaced || d.lacksRevocationOf(before) {
		return errOlder
	}
	return s.saveLocked(d)
}

// merge stores a JWT if it is newer than the stored one, and reports whether it was.
func (s *store) merge(d *document) (bool, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	before := s.load(d.key)
	if before != nil && !before.olderThan(d) {
		return false, nil
	}
	if d.expired(time.Now()) && (before == nil || before.issued == d.issued) { // it only serves to end an earlier one
		return false, nil
	}
	err := s.saveLocked(d)
	return err == nil, err
}

func (s *store) saveLocked(d *document) error {
	if s.readOnly {
		return errReadOnly
	}
	before, path := s.load(d.key), s.file(d.key)
	onDisk, err := readJWT(path) // may be an older one, which refresh has ignored
	isWritten := err == nil && onDisk == d.text
	if before != nil && before.sum == d.sum && isWritten {
		return nil
	}
	if s.isOutdated(d) {
		return errOlder
	}
	if err := s.noteReplaced(before, d); err != nil {
		return err
	}
	if err := writeFile(path, d.text); err != nil {
		return err
	}
	s.setFile(path, d)
	return nil
}

// refresh rereads a file and returns its JWT if that has changed. An invalid or older one leaves the previous JWT in
// effect.
func (s *store) refresh(path string) (*document, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	text, err := readJWT(path)
	if errors.Is(err, os.ErrNotExist) {
		s.setFile(path, nil)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d, err := readDocument(text, s.keys())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if key := s.key(path); key != "" && key != d.key {
		return nil, fmt.Errorf("%s: %w", path, errWrongAccount)
	}
	if s.isOutdated(d) {
		return nil, fmt.Errorf("%s: %w", path, errOlder)
	}
	before := s.load(d.key)
	if before != nil && before.sum == d.sum && s.accountAt(path) == d.key {
		return nil, nil
	}
	_ = s.noteReplaced(before, d) // the change must take effect even in a directory that the server cannot write to
	s.setFile(path, d)
	return d, nil
}

// setFile records the JWT in a file. d is nil for a removed file.
func (s *store) setFile(path string, d *document) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before, found := s.paths[path]; found && (d == nil || d.key != before) {
		delete(s.paths, path)
		if s.index[before].path == path { // otherwise the file was renamed, and the new path is indexed
			delete(s.index, before)
		}
	}
	if d != nil {
		s.paths[path] = d.key
		s.index[d.key] = entry{d, path}
	}
}

func (s *store) accountAt(path string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.paths[path]
}

// known returns the paths of the indexed files.
func (s *store) known() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Keys(s.paths))
}

// expire takes expired JWTs out of the store. It keeps their files under another name, or anybody could post an older
// JWT that has no expiry.
func (s *store) expire(now time.Time) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	var failures []error
	for _, d := range s.list() {
		if !d.expired(now) {
			continue
		}
		path := s.file(d.key)
		if err := fsync.Rename(path, path+expiredSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
			failures = append(failures, err)
			continue
		}
		s.setFile(path, nil)
	}
	return errors.Join(failures...)
}

// writeFile writes a file atomically.
func writeFile(path, text string) error {
	if err := fsync.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return fsync.WriteShared(path, []byte(text))
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
