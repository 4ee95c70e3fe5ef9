package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/sdk/storage"
)

// raftLogNumber is the last byte of the ID of a replica's Raft log. All logs of a stream share the other bytes.
const raftLogNumber = 5

// The catalogue remembers each replica that was set aside, until replication has copied it from another server.
const (
	setAsideLogNumber = setaside.LogNumber
	setAsideStore     = setaside.StorePrefix
)

// incompleteMarker is listed in setAsideStore from a start that could not rebuild the catalogue until one that can. The
// rewritten file would look intact otherwise.
var incompleteMarker = storage.LogID{15: setAsideLogNumber}

// setAsidePrefix begins the name of a folder with the files of a damaged store.
const setAsidePrefix = "damaged-"

func isRaftLog(id storage.LogID) bool { return id[len(id)-1] == raftLogNumber }

func isSetAside(store string) bool { return strings.HasPrefix(store, setAsideStore) }

// ModuleLabel is the label of the logs that hold deployed modules. In a cluster, the other servers have copies.
const ModuleLabel = "deployed module"

// withLogNumber returns the ID of another log of the same stream.
func withLogNumber(id storage.LogID, number byte) storage.LogID {
	id[len(id)-1] = number
	return id
}

// isStoreDamage reports whether err is damage to a store's own structure, and not to a log or a document.
func isStoreDamage(err error) bool {
	damage, ok := errors.AsType[*storage.DamageError](err)
	return ok && damage.Key == nil && damage.Log == storage.LogID{}
}

// unopenable reports whether err says that the files of a store are too damaged or incomplete to be opened.
func (p *Planned) unopenable(err error) bool { return isStoreDamage(err) && p.path() != "" }

// intact reports whether the catalogue is known to list every log.
func (c *Catalogue) intact() bool {
	_, incomplete := c.Where(incompleteMarker)
	return !incomplete && c.path != "" && !c.damaged && !c.created
}

// setAsideStreams moves a damaged store out of the way of an empty one, if the cluster keeps its streams from starting
// again empty. Otherwise it returns the damage, with the reason why the store stays.
func (c *change) setAsideStreams(p *Planned, catalogue *Catalogue, damage error) error {
	const remedy = "With an intact copy of its files, run `trellis store put-back`. To give the data up, run " +
		"`trellis doctor -c FILE --accept-loss store:%s`"
	if !catalogue.intact() {
		damage = errors.Join(damage, catalogue.Place(incompleteMarker, setAsideStore, ""))
		return fmt.Errorf("%w. Without an intact catalogue of logs, it may hold the only copy of a stream. "+remedy,
			damage, p.Name)
	}
	logs := catalogue.In(p.Name)
	if labels := catalogue.unreplicated(logs); len(labels) > 0 && c.plan.streaming {
		return fmt.Errorf("%w. It holds the only copy of %d logs, such as %q. "+remedy,
			damage, len(labels), slices.Max(labels), p.Name)
	}
	// The catalogue goes first: after a crash in between, the next start then finds the same damage.
	if err := catalogue.noteSetAside(p.Name, logs); err != nil {
		return errors.Join(damage, err)
	}
	return p.setAside(c.stores.clock, c.stores.log, damage)
}

// noteSetAside durably replaces some logs of a store with notes that their streams are set aside. Whether another
// server has their data is not known yet.
func (c *Catalogue) noteSetAside(store string, logs []storage.LogID) error {
	entries := c.entries()
	for _, id := range logs {
		ofStream := isRaftLog(id) || id == StreamOfLog(id).MessageLog()
		if !ofStream || entries[id].label == ModuleLabel || mistake.ForgetsSetAside.Planted() {
			continue
		}
		if _, err := c.writeEntry(withLogNumber(id, setAsideLogNumber), setAsideStore+store, ""); err != nil {
			return err
		}
	}
	if err := c.sync(); err != nil {
		return err
	}
	for _, id := range logs {
		if err := c.Forget(id); err != nil {
			return err
		}
	}
	return c.sync()
}

// SetAside lists the replicas that were set aside with a store, and that no other server has replaced since. Internal
// use, like [StreamID].
func (c *Catalogue) SetAside(store string) (replicas []StreamID) {
	for _, id := range c.In(setAsideStore + store) {
		replicas = append(replicas, StreamOfLog(id))
	}
	return replicas
}

// SetAside returns a folder with the files of a damaged store that this one has replaced, or "". Internal use: only the
// server's replication needs it.
func (s *Store) SetAside() string {
	if s.path == "" {
		return ""
	}
	dir, prefix, _ := setAsideLayout(s.path)
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.IsDir() && strings.HasPrefix(entry.Name(), prefix) {
			return absolute(filepath.Join(dir, entry.Name()))
		}
	}
	return ""
}

// setAsideLayout returns the directory with the files of the store at a path, the prefix of the folders there that they
// are set aside in, and their names.
func setAsideLayout(path string) (dir, prefix string, files []string) {
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return path, setAsidePrefix, implicitFiles
	}
	name := filepath.Base(path)
	return filepath.Dir(path), name + "." + setAsidePrefix, databaseFiles(name)
}

// unreplicated returns the labels of those logs that no other server has.
func (c *Catalogue) unreplicated(logs []storage.LogID) (labels []string) {
	entries := c.entries()
	for _, id := range logs {
		p := entries[id]
		if entries[withLogNumber(id, raftLogNumber)].store != p.store && p.label != ModuleLabel {
			labels = append(labels, cmp.Or(p.label, id.String()))
		}
	}
	return labels
}

func (c *Catalogue) sync() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writeSynced("")
}

func (p *Planned) newSetAsideFolder(c clock.Clock) (string, error) {
	dir, prefix, _ := setAsideLayout(p.path())
	return os.MkdirTemp(dir, prefix+c.Now().UTC().Format("20060102T150405Z")+"-")
}

// setAside moves the files of a store into a new folder beside them. It deletes nothing.
func (p *Planned) setAside(c clock.Clock, log *slog.Logger, damage error) error {
	dir, _, files := setAsideLayout(p.path())
	folder, err := p.newSetAsideFolder(c)
	if err == nil {
		err = moveFiles(dir, folder, files)
	}
	if err != nil {
		return errors.Join(damage, fmt.Errorf("setting the store aside: %w", err))
	}
	log.Error("The store is damaged; its files were set aside, and it waits for copies from the other servers",
		"store", p.Name, "folder", absolute(folder), "error", damage)
	return nil
}

func moveFiles(from, to string, names []string) error {
	for _, name := range names {
		err := os.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errors.Join(fsync.Dir(to), fsync.Dir(from))
}
