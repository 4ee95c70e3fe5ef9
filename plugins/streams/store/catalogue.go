package store

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gofrs/flock"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/statelock"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/sdk/storage"
)

// Catalogue records which store holds each log. It is a small text file with one line per change, each with its
// CRC-32C. An entry is synced before its log gets the first record. The file is rewritten when it is opened and when
// most of its lines are obsolete. A Catalogue is safe for concurrent use.
//
// An open catalogue locks its directory. This keeps commands away from the stores of a running server even if the
// driver has no lock of its own: opening a store that supports fencing would take it away from the server.
//
// A line consists of the checksum of the rest in eight hexadecimal digits, a space, + or -, the log ID, a space and the
// store's name. If the log has a label that may be disclosed, a tab and the quoted label follow. A + line that repeats
// an existing entry confirms that the log exists; see [logState].
type Catalogue struct {
	path string // empty if the catalogue is in memory only
	lock *flock.Flock
	// damaged is set if lines were lost, so that a store may hold logs that are not listed.
	damaged bool
	created bool // there was no file, which may have the same effect
	// former holds the logs that the file said were forgotten when it was opened. A store may still have a stale copy.
	former map[storage.LogID]bool

	syncMu       sync.Mutex // held while the file is synced without mu, or closed; taken before mu
	syncedWrites uint64     // how many of the writes are durable; guarded by syncMu

	mu        sync.Mutex
	writes    uint64 // number of entries that writeEntry has written
	file      *os.File
	byLog     map[storage.LogID]catalogueEntry
	counts    map[string]int // the entries of byLog, by store
	forgotten int            // logs forgotten since the last rewrite
	relabeled int            // logs that have left a former label in the file when they moved; see dropFormerLabels
}

// catalogueEntry is the store, label and state of one log.
type catalogueEntry struct {
	store, label string
	state        logState
}

// catalogueName is the file in the server's state directory.
const catalogueName = storedir.Catalogue

var (
	// ErrCatalogue means that the catalogue file is damaged. Its entries are then rebuilt from the stores.
	ErrCatalogue = errors.New("the catalogue of logs is damaged")
	// ErrInUse means that another process has the catalogue open.
	ErrInUse = statelock.ErrInUse
)

// OpenCatalogue opens the catalogue in dir, and creates dir if necessary. It fails with ErrInUse if the catalogue is
// already open. If the file is damaged, it returns both the readable entries and ErrCatalogue.
func OpenCatalogue(dir string) (*Catalogue, error) {
	c := &Catalogue{byLog: make(map[storage.LogID]catalogueEntry), counts: make(map[string]int)}
	if dir == "" {
		return c, nil
	}
	if err := fsync.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("opening the catalogue of logs: %w", err)
	}
	c.path = filepath.Join(dir, catalogueName)
	lock, err := statelock.Acquire(dir)
	if err != nil {
		return nil, err
	}
	c.lock = lock
	damage, err := c.load()
	if err != nil {
		return nil, errors.Join(err, c.lock.Close())
	}
	c.damaged = damage != nil
	return c, damage
}

// load reads the catalogue file and rewrites it.
func (c *Catalogue) load() (damage, err error) {
	text, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("opening the catalogue of logs: %w", err)
	}
	c.created = err != nil
	damage = c.parse(text)
	if damage != nil { // a lost line may have said that a log was dropped
		for id, p := range c.byLog {
			c.byLog[id] = catalogueEntry{store: p.store, label: p.label}
		}
	}
	err = c.rewrite(c.formerLines())
	usable := !c.created && damage == nil && c.file == nil
	if err != nil && usable { // on a full disk, the server must start so that streams can be removed
		err = c.keepFile(text)
	}
	if err != nil {
		if c.file != nil {
			err = errors.Join(err, c.file.Close())
		}
		return nil, fmt.Errorf("writing the catalogue of logs: %w", err)
	}
	return damage, nil
}

// keepFile continues the existing file, which holds text, after its last complete line.
func (c *Catalogue) keepFile(text []byte) error {
	complete := text[:bytes.LastIndexByte(text, '\n')+1]
	clear(c.byLog)
	clear(c.counts)
	err := errors.Join(c.parse(complete), os.Truncate(c.path, int64(len(complete))))
	if err == nil {
		c.file, err = os.OpenFile(c.path, os.O_WRONLY|os.O_APPEND, 0)
	}
	return err
}

// appendLines writes to the file. It takes back a partial write, which would damage the next line.
func (c *Catalogue) appendLines(text string) error {
	written, err := c.file.WriteString(text)
	if err == nil || written == 0 {
		return err
	}
	info, undoErr := c.file.Stat()
	if undoErr == nil {
		undoErr = os.Truncate(c.path, info.Size()-int64(written))
	}
	return errors.Join(err, undoErr)
}

// formerLines returns the lines that preserve former while a log is unconfirmed, in case this start is interrupted too.
func (c *Catalogue) formerLines() string {
	unconfirmed := func(p catalogueEntry) bool { return p.state != logConfirmed && !isSetAside(p.store) }
	if !slices.ContainsFunc(slices.Collect(maps.Values(c.byLog)), unconfirmed) {
		return ""
	}
	var text strings.Builder
	for id := range c.former {
		text.WriteString(formatLine('-', id, catalogueEntry{}))
	}
	return text.String()
}

// parse applies all lines. An invalid last line without a newline is a torn write, not damage.
func (c *Catalogue) parse(text []byte) error {
	c.former = make(map[storage.LogID]bool)
	var damage error
	number := 0
	for line := range bytes.Lines(text) {
		number++
		line, ended := bytes.CutSuffix(line, []byte("\n"))
		if !c.apply(string(line)) && (ended || damage != nil) {
			damage = fmt.Errorf("%w: %s:%d", ErrCatalogue, c.path, number)
		}
	}
	return damage
}

// apply applies one line, and reports whether it was valid.
func (c *Catalogue) apply(line string) bool {
	sum, text, ok := strings.Cut(line, " ")
	if !ok || sum != checksum(text) || text == "" {
		return false
	}
	digits, place, ok := strings.Cut(text[1:], " ")
	var id storage.LogID
	if !ok || len(digits) != hex.EncodedLen(len(id)) {
		return false
	}
	if _, err := hex.Decode(id[:], []byte(digits)); err != nil {
		return false
	}
	var p catalogueEntry
	var quoted string
	p.store, quoted, ok = strings.Cut(place, "\t")
	if ok {
		var err error
		p.label, err = strconv.Unquote(quoted)
		if err != nil {
			return false
		}
	}
	switch text[0] {
	case '+':
		if known, ok := c.byLog[id]; ok && known.store == p.store && known.label == p.label {
			p.state = logConfirmed
		}
		c.set(id, p)
	case '-':
		c.former[id] = true
		c.remove(id)
	default:
		return false
	}
	return true
}

// set adds or replaces an entry.
func (c *Catalogue) set(id storage.LogID, p catalogueEntry) {
	c.remove(id)
	c.byLog[id] = p
	c.counts[p.store]++
}

// remove removes an entry, if there is one.
func (c *Catalogue) remove(id storage.LogID) {
	p, ok := c.byLog[id]
	if !ok {
		return
	}
	delete(c.byLog, id)
	c.counts[p.store]--
	if c.counts[p.store] == 0 {
		delete(c.counts, p.store)
	}
}

func checksum(text string) string {
	return fmt.Sprintf("%08x", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

func formatLine(sign byte, id storage.LogID, p catalogueEntry) string {
	text := fmt.Sprintf("%c%v %s", sign, id, p.store)
	if p.label != "" {
		text += "\t" + strconv.Quote(p.label)
	}
	return checksum(text) + " " + text + "\n"
}

// lines returns the lines that encode the entry, including its confirmation.
func (p catalogueEntry) lines(id storage.LogID) string {
	if p.state == logConfirmed {
		return strings.Repeat(formatLine('+', id, p), 2)
	}
	return formatLine('+', id, p)
}

// rewrite replaces the file with one that holds a prefix and the current entries. Unlike fsync.WriteFile, it closes the
// old file between the write and the rename, so that the old file stays open if the write fails.
func (c *Catalogue) rewrite(prefix string) error {
	var text strings.Builder
	text.WriteString(prefix)
	for _, id := range c.sorted() {
		text.WriteString(c.byLog[id].lines(id))
	}
	fresh := c.path + ".new"
	file, err := os.OpenFile(fresh, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text.String())
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		_ = os.Remove(fresh) // the disk may be full
		return err
	}
	if c.file != nil {
		_ = c.file.Close() // the new file has all its entries, and Windows cannot replace an open file
	}
	renameErr := fsync.Rename(fresh, c.path)
	file, err = os.OpenFile(c.path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		c.file = file // otherwise the closed file stays, and every write fails
	}
	return errors.Join(renameErr, err)
}

// rewriteThreshold is the number of forgotten logs that triggers a rewrite. A catalogue with more entries than this
// waits until it has forgotten as many logs as it lists.
const rewriteThreshold = 1000

func (c *Catalogue) sorted() []storage.LogID {
	ids := make([]storage.LogID, 0, len(c.byLog))
	for id := range c.byLog {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b storage.LogID) int { return bytes.Compare(a[:], b[:]) })
	return ids
}

// Place durably records a log's store and label. The label is empty if it is unknown or must not be disclosed. Call
// Place before creating the log. Concurrent calls share a sync.
func (c *Catalogue) Place(id storage.LogID, store, label string) error {
	writes, err := c.writeEntry(id, store, label)
	if err == nil {
		err = c.syncEntries(writes)
	}
	if err != nil {
		return fmt.Errorf("writing the catalogue of logs: %w", err)
	}
	c.dropFormerLabels()
	return nil
}

// dropFormerLabels rewrites the file after logs have moved and changed their labels, because the names in a sealed
// store must not stay readable. A large catalogue waits for one such log per rewriteThreshold entries, or for Close.
func (c *Catalogue) dropFormerLabels() {
	c.mu.Lock()
	isDue := c.relabeled > 0 && c.relabeled*rewriteThreshold >= len(c.byLog)
	c.mu.Unlock()
	if !isDue {
		return
	}
	c.syncMu.Lock()
	defer c.syncMu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropFormerLabelsLocked()
}

// dropFormerLabelsLocked needs syncMu and mu. After a failure, the next call or the next start rewrites the file.
func (c *Catalogue) dropFormerLabelsLocked() {
	if c.relabeled == 0 || c.file == nil {
		return
	}
	text, err := os.ReadFile(c.path)
	if err != nil {
		return
	}
	var forgotten strings.Builder // a store may still have a stale copy of these logs
	for line := range bytes.Lines(text) {
		if _, change, _ := bytes.Cut(line, []byte(" ")); bytes.HasPrefix(change, []byte("-")) {
			forgotten.Write(line)
		}
	}
	if err := c.rewrite(forgotten.String()); err == nil {
		c.relabeled = 0
	}
}

// writeEntry writes an entry without syncing. It returns the write count to pass to syncEntries.
func (c *Catalogue) writeEntry(id storage.LogID, store, label string) (writes uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.byLog[id]
	if p.store == store && (p.label == label || label == "") {
		return c.writes, nil
	}
	if p.store != store {
		p.state = logPlaced
	}
	if p.store != store && p.label != "" && p.label != label {
		c.relabeled++
	}
	p.store = store
	p.label = label
	if c.file != nil {
		if err := c.appendLines(p.lines(id)); err != nil {
			return 0, err
		}
		c.writes++
	}
	c.set(id, p)
	return c.writes, nil
}

// syncEntries makes the given number of writes durable. It does not hold mu during the sync, because a store's commits
// wait for mu when they create logs.
func (c *Catalogue) syncEntries(writes uint64) error {
	c.syncMu.Lock()
	defer c.syncMu.Unlock()
	c.mu.Lock()
	file, latest := c.file, c.writes
	c.mu.Unlock()
	if c.syncedWrites >= writes || file == nil {
		return nil
	}
	if err := file.Sync(); err != nil {
		return err
	}
	c.syncedWrites = latest
	return nil
}

// Forget removes a log's entry. It does not sync, because a stale entry is detected when the store is opened.
func (c *Catalogue) Forget(id storage.LogID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.byLog[id]
	if !ok {
		return nil
	}
	c.remove(id)
	if c.file == nil {
		return nil
	}
	err := c.appendLines(formatLine('-', id, catalogueEntry{store: p.store}))
	c.forgotten++
	if err == nil && c.forgotten >= max(rewriteThreshold, len(c.byLog)) && c.syncMu.TryLock() {
		defer c.syncMu.Unlock()
		c.forgotten = 0
		_ = c.rewrite("") // on failure the old file stays in use, or the next write reports the error
	}
	return err
}

func (c *Catalogue) writeSynced(text string) error {
	if c.file == nil {
		return nil
	}
	err := c.appendLines(text)
	if err == nil {
		err = c.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("writing the catalogue of logs: %w", err)
	}
	return nil
}

// Where returns the name of the store that holds a log.
func (c *Catalogue) Where(id storage.LogID) (store string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.byLog[id]
	return p.store, ok
}

// In lists the logs of a store.
func (c *Catalogue) In(store string) []storage.LogID {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts[store] == 0 {
		return nil
	}
	return slices.DeleteFunc(c.sorted(), func(id storage.LogID) bool { return c.byLog[id].store != store })
}

// Stores counts the logs of each store.
func (c *Catalogue) Stores() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := maps.Clone(c.counts)
	maps.DeleteFunc(counts, func(store string, _ int) bool { return isSetAside(store) })
	return counts
}

// Each calls visit with the ID, store and label of every log, in ID order.
func (c *Catalogue) Each(visit func(id storage.LogID, store, label string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range c.sorted() {
		visit(id, c.byLog[id].store, c.byLog[id].label)
	}
}

// Close closes the file and unlocks the directory.
func (c *Catalogue) Close() error {
	c.syncMu.Lock()
	defer c.syncMu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == nil {
		return nil
	}
	c.dropFormerLabelsLocked()
	err := errors.Join(c.file.Close(), c.lock.Close())
	c.file = nil
	return err
}
