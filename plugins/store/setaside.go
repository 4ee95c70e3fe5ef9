package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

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

// unopenable reports whether err says that a file store as a whole is too damaged to be opened.
func (p *Planned) unopenable(err error) bool {
	damage, ok := errors.AsType[*storage.DamageError](err)
	local, _ := p.local()
	whole := ok && !damage.Missing && damage.Key == nil && damage.Log == storage.LogID{}
	return whole && local.Name == fileDriver && p.path() != ""
}

// setAsideReplicas moves a damaged store out of the way of an empty one, if all its streams are replicated.
// Otherwise it returns the damage, with the reason why the store stays.
func (s *Stores) setAsideReplicas(p *Planned, c *Catalogue, damage error) error {
	const remedy = "Put a backup of its files in their place. To give the data up, move them away and run " +
		"`trellis store repair -c CONFIG --store %s --yes`"
	if _, incomplete := c.Where(incompleteMarker); incomplete || c.path == "" || c.damaged || c.created {
		damage = errors.Join(damage, c.Place(incompleteMarker, setAsideStore, ""))
		return fmt.Errorf("%w. Without an intact catalogue of logs, it may hold the only copy of a stream. "+remedy,
			damage, p.Name)
	}
	if labels := c.unreplicated(p.Name); len(labels) > 0 {
		return fmt.Errorf("%w. It holds the only copy of %d logs, such as %q. "+remedy,
			damage, len(labels), slices.Max(labels), p.Name)
	}
	// The catalogue goes first: after a crash in between, the next start then finds the same damage.
	err := c.noteSetAside(p.Name)
	if err != nil {
		return errors.Join(damage, err)
	}
	for _, id := range c.In(p.Name) {
		err = cmp.Or(err, c.Forget(id))
	}
	err = cmp.Or(err, c.sync())
	if err != nil {
		return errors.Join(damage, err)
	}
	return s.setAside(p, damage)
}

// noteSetAside durably records that the replicas of a store are set aside. Whether another server has their data is not
// known yet.
func (c *Catalogue) noteSetAside(store string) error {
	for _, id := range c.In(store) {
		if !isRaftLog(id) || mistake.ForgetsSetAside.Planted() {
			continue
		}
		id[len(id)-1] = setAsideLogNumber
		if _, err := c.writeEntry(id, setAsideStore+store, ""); err != nil {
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
	entries, _ := os.ReadDir(s.path) // only a store in a directory is set aside
	for _, entry := range entries {
		if entry.IsDir() && strings.HasPrefix(entry.Name(), setAsidePrefix) {
			return absolute(filepath.Join(s.path, entry.Name()))
		}
	}
	return ""
}

// unreplicated returns the labels of a store's logs that no other server has.
func (c *Catalogue) unreplicated(store string) (labels []string) {
	entries := c.entries()
	for id, p := range entries {
		raftLog := id
		raftLog[len(raftLog)-1] = raftLogNumber
		if p.store == store && entries[raftLog].store != store && p.label != ModuleLabel {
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

// setAside moves the files of a file store into a new folder within its directory. It deletes nothing.
func (s *Stores) setAside(p *Planned, damage error) error {
	dir := p.path()
	folder, err := os.MkdirTemp(dir, setAsidePrefix+s.clock.Now().UTC().Format("20060102T150405Z")+"-")
	if err == nil {
		err = moveFiles(dir, folder)
	}
	if err != nil {
		return errors.Join(damage, fmt.Errorf("setting the store aside: %w", err))
	}
	s.log.Error("The store is damaged; its files were set aside, and it waits for copies from the other servers",
		"store", p.Name, "folder", absolute(folder), "error", damage)
	return nil
}

func moveFiles(from, to string) error {
	for _, name := range implicitFiles {
		err := os.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errors.Join(fsync.Dir(to), fsync.Dir(from))
}
