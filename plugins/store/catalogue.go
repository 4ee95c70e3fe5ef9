package store

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gofrs/flock"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/storage"
)

// Catalogue says which log lies in which store. It is a small text file: a line per change,
// each with its CRC-32C; it is synced before the log that it is about
// gets its first record, and written anew when it is opened or most of its lines are obsolete. Safe for concurrent use.
//
// Whoever has it open has locked its directory. That keeps a command from the stores of a running server also
// where a driver does not: one that can be fenced would be taken away from the server.
//
// A line is eight hexadecimal digits of the checksum of the rest, a blank, + or -, the log, a blank, the
// store's name and, if the log has a label that may be told, a tab and the label in quotes.
// A + line that repeats what is already known confirms that the log exists; see [logState].
type Catalogue struct {
	path string // empty: it is not kept
	lock *flock.Flock
	// damaged is set if lines were lost, so that a store may hold logs that are not listed.
	damaged bool

	syncing sync.Mutex // held while the file is synced without mu, or closed; taken before mu
	synced  uint64     // how many of placed are durable; guarded by syncing

	mu        sync.Mutex
	placed    uint64 // counts the writes of Place
	file      *os.File
	where     map[storage.LogID]placing
	forgotten int // logs, since the file was written anew
}

// placing is where a log lies, and what it is called.
type placing struct {
	store, label string
	state        logState
}

// The files in the server's state directory.
const (
	catalogueName = "trellis.catalogue"
	lockName      = "trellis.lock"
)

var (
	// ErrCatalogue: the catalogue is not what was written. What it said is found out from the stores.
	ErrCatalogue = errors.New("the catalogue of logs is damaged")
	// ErrInUse: another process has the catalogue open.
	ErrInUse = errors.New("in use by another process, perhaps a running server")
)

// OpenCatalogue opens the catalogue in a directory, which is made if it is not there. It fails with ErrInUse if
// somebody else has it open. A damaged one comes with ErrCatalogue and what could be read of it.
func OpenCatalogue(dir string) (*Catalogue, error) {
	c := &Catalogue{where: make(map[storage.LogID]placing)}
	if dir == "" {
		return c, nil
	}
	if err := fsync.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("opening the catalogue of logs: %w", err)
	}
	c.path = filepath.Join(dir, catalogueName)
	c.lock = flock.New(filepath.Join(dir, lockName))
	switch locked, err := c.lock.TryLock(); {
	case err != nil:
		return nil, fmt.Errorf("locking the state directory: %w", err)
	case !locked:
		return nil, fmt.Errorf("the state directory %s is %w", dir, ErrInUse)
	}
	damage, err := c.load()
	if err != nil {
		return nil, errors.Join(err, c.lock.Close())
	}
	c.damaged = damage != nil
	return c, damage
}

// load reads what the catalogue says, and begins a new file with it.
func (c *Catalogue) load() (damage, err error) {
	text, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("opening the catalogue of logs: %w", err)
	}
	damage = c.parse(text)
	if damage != nil { // a lost line may have said that a log was dropped
		for id, p := range c.where {
			c.where[id] = placing{store: p.store, label: p.label}
		}
	}
	if err := c.rewrite(); err != nil {
		if c.file != nil {
			err = errors.Join(err, c.file.Close())
		}
		return nil, fmt.Errorf("writing the catalogue of logs: %w", err)
	}
	return damage, nil
}

// parse reads lines. The last one may be a write that never ended.
func (c *Catalogue) parse(text []byte) error {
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

// apply takes a line over, if it is what was written.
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
	var p placing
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
		if known, ok := c.where[id]; ok && known.store == p.store && known.label == p.label {
			p.state = logConfirmed
		}
		c.where[id] = p
	case '-':
		delete(c.where, id)
	default:
		return false
	}
	return true
}

func checksum(text string) string {
	return fmt.Sprintf("%08x", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

func line(sign byte, id storage.LogID, p placing) string {
	text := fmt.Sprintf("%c%v %s", sign, id, p.store)
	if p.label != "" {
		text += "\t" + strconv.Quote(p.label)
	}
	return checksum(text) + " " + text + "\n"
}

// lines are those that say all that is known of a log.
func (p placing) lines(id storage.LogID) string {
	if p.state == logConfirmed {
		return strings.Repeat(line('+', id, p), 2)
	}
	return line('+', id, p)
}

// rewrite writes what is known into a new file, which takes the place of the old one.
func (c *Catalogue) rewrite() error {
	var text strings.Builder
	for _, id := range c.sorted() {
		text.WriteString(c.where[id].lines(id))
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
		_ = c.file.Close() // the new file says all that it does; Windows replaces no open file
	}
	renaming := fsync.Rename(fresh, c.path)
	file, err = os.OpenFile(c.path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		c.file = file // else the closed one stays, and makes every write fail
	}
	return errors.Join(renaming, err)
}

// rewriteFrom is how many logs are forgotten before the file is written anew, unless it lists more.
const rewriteFrom = 1000

func (c *Catalogue) sorted() []storage.LogID {
	ids := make([]storage.LogID, 0, len(c.where))
	for id := range c.where {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b storage.LogID) int { return bytes.Compare(a[:], b[:]) })
	return ids
}

// Place notes, durably, that a log lies in a store, and its label, empty if that is unknown or not to be told. It is called before the log is created.
// Concurrent calls share a sync.
func (c *Catalogue) Place(id storage.LogID, store, label string) error {
	placed, err := c.writePlacing(id, store, label)
	if err == nil {
		err = c.syncPlacings(placed)
	}
	if err != nil {
		return fmt.Errorf("writing the catalogue of logs: %w", err)
	}
	return nil
}

// writePlacing returns how many writes must be durable for the entry to be.
func (c *Catalogue) writePlacing(id storage.LogID, store, label string) (placed uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.where[id]
	if p.store == store && (p.label == label || label == "") {
		return c.placed, nil
	}
	if p.store != store {
		p.state = logPlaced
	}
	p.store = store
	p.label = label
	if c.file != nil {
		if _, err := c.file.WriteString(p.lines(id)); err != nil {
			return 0, err
		}
		c.placed++
	}
	c.where[id] = p
	return c.placed, nil
}

// syncPlacings does not hold mu during the sync, because a store's commits wait for mu when they create logs.
func (c *Catalogue) syncPlacings(placed uint64) error {
	c.syncing.Lock()
	defer c.syncing.Unlock()
	c.mu.Lock()
	file, latest := c.file, c.placed
	c.mu.Unlock()
	if c.synced >= placed || file == nil {
		return nil
	}
	if err := file.Sync(); err != nil {
		return err
	}
	c.synced = latest
	return nil
}

// Forget notes that a log is gone. It need not be durable: a log that is not there is found out.
func (c *Catalogue) Forget(id storage.LogID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.where[id]
	if !ok {
		return nil
	}
	delete(c.where, id)
	if c.file == nil {
		return nil
	}
	_, err := c.file.WriteString(line('-', id, placing{store: p.store}))
	c.forgotten++
	if err == nil && c.forgotten >= max(rewriteFrom, len(c.where)) && c.syncing.TryLock() {
		defer c.syncing.Unlock()
		c.forgotten = 0
		_ = c.rewrite() // the old file goes on serving, or the next write reports the error
	}
	return err
}

func (c *Catalogue) write(text string) error {
	if c.file == nil {
		return nil
	}
	_, err := c.file.WriteString(text)
	if err == nil {
		err = c.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("writing the catalogue of logs: %w", err)
	}
	return nil
}

// Where tells which store a log lies in.
func (c *Catalogue) Where(id storage.LogID) (store string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.where[id]
	return p.store, ok
}

// In lists the logs of a store.
func (c *Catalogue) In(store string) []storage.LogID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(c.sorted(), func(id storage.LogID) bool { return c.where[id].store != store })
}

// Stores counts the logs of each store.
func (c *Catalogue) Stores() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := make(map[string]int)
	for _, p := range c.where {
		counts[p.store]++
	}
	return counts
}

// Each visits all logs, in the order of their identities, with their stores and labels.
func (c *Catalogue) Each(visit func(id storage.LogID, store, label string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range c.sorted() {
		visit(id, c.where[id].store, c.where[id].label)
	}
}

// Close closes the file and lets others have it.
func (c *Catalogue) Close() error {
	c.syncing.Lock()
	defer c.syncing.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == nil {
		return nil
	}
	err := errors.Join(c.file.Close(), c.lock.Close())
	c.file = nil
	return err
}
