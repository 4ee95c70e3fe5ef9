package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// errSettingsChange refuses a reload that changes the settings with which a store is open.
var errSettingsChange = fmt.Errorf("%w. Restart the server to apply them.\n"+
	"  For another location, keep the old settings instead, and add a second store with move_from", errStoreChanges)

// storeAdopter is a plugin's driver that can take an open store over from another version of the plugin.
type storeAdopter interface {
	// Adopt leaves the store with its old plugin if the new one does not start, or finds other contents.
	Adopt(ctx context.Context, open storage.Store) error
}

// keptStore is a store that stays open during a reload.
type keptStore struct {
	*managedStore
	old, next Planned
}

// checkKept checks the reload of a store that stays open. Only its credentials and its plugin may change.
func (c *change) checkKept(managed *managedStore, next *Planned) error {
	old := &managed.planned
	was, is := old.Driver.Describe(), next.Driver.Describe()
	switch {
	case !managed.store.sameSettings(old, next):
		return errSettingsChange
	case next.Master != nil && !managed.store.Sealed() && managed.store.persistent():
		// A role can bring a key. The data would stay plain, and the next start would refuse the store.
		return fmt.Errorf("%w: it is not encrypted, but a key applies to it now. Use a new store, "+
			"or restart the server if this one has never held data", errStoreChanges)
	case !managed.store.wouldOpenWith(next.Master): // the settings are the same, but a key_file may have other content
		return fmt.Errorf("%w: its new key does not open it, so the next start would fail. Put the old key back.\n"+
			"  To change the key, add the old one to `previous`, and restart the server", errStoreChanges)
	case old.origin == next.origin:
	case !managed.store.persistent():
		return fmt.Errorf("%w: the store is volatile, replacing its plugin would lose all data", errStoreChanges)
	case was.Capabilities != is.Capabilities || was.Limits != is.Limits:
		return fmt.Errorf("%w: the new plugin has other capabilities or limits, and needs a restart", errStoreChanges)
	}
	c.kept = append(c.kept, keptStore{managed, *old, *next})
	return nil
}

// CheckReload returns why a reload from p to next would refuse the settings of a store. It opens nothing, so it also
// refuses a change in the block of a plugin, which only the running plugin can judge.
func (p *Plan) CheckReload(next *Plan) error {
	if len(p.Stores) > 0 && len(next.Stores) > 0 && p.dir != next.dir {
		return errDirChanges
	}
	for _, is := range next.Stores {
		was := p.find(is.Name)
		if was == nil {
			continue
		}
		if err := checkPlanned(next, was, &is); err != nil {
			return fmt.Errorf("%v: store %q: %w", is.Pos, is.Name, err)
		}
	}
	return nil
}

func checkPlanned(plan *Plan, old, next *Planned) error {
	if old.origin != "" || next.origin != "" {
		if option.Same(old.written, next.written) {
			return nil
		}
		return fmt.Errorf("%w, unless its plugin allows the change; this check runs no plugin", errStoreChanges)
	}
	was, is := old.Driver.Describe(), next.Driver.Describe()
	if was.Name != is.Name {
		return driverChangeError(plan, old, "")
	}
	before := withoutCredentials(old.written, was.Options, "", nil)
	if !option.Same(before, withoutCredentials(next.written, is.Options, "", nil)) {
		return errSettingsChange
	}
	return nil
}

// updateKept replaces the plugins that have changed, and prepares new credentials. A replacement can fail, so it
// cannot wait for Commit.
func (c *change) updateKept(ctx context.Context) error {
	for i := range c.kept {
		k := &c.kept[i]
		err := c.stores.usePlugin(ctx, k.managedStore, &k.next)
		if err == nil {
			err = c.prepareCredentials(ctx, k)
		}
		if err != nil {
			err = c.editByClosing(k.managedStore, &k.next, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// editByClosing handles a change that an open store has refused. A shared store that is down takes it like a closed
// one, and is closed after the commit. For any other store, it returns the error of the reload.
func (c *change) editByClosing(managed *managedStore, next *Planned, refusal error) error {
	switch {
	case !managed.mayCloseForEdit():
		return fmt.Errorf("%v: store %q: %w", next.Pos, next.Name, refusal)
	case !next.shared: // this reload would have to open it, which it cannot while the shared store has the name
		managed.store.noteEdit()
		return fmt.Errorf("%v: store %q is down, so this server closes it now. Reload again to apply the change.\n"+
			"  The open store has refused it: %w", next.Pos, next.Name, refusal)
	}
	c.edited = append(c.edited, managed.store)
	return nil
}

func (c *change) prepareCredentials(ctx context.Context, k *keptStore) error {
	if !k.store.sameSettings(&k.old, &k.next) { // the new plugin reloads less than the old one
		return errSettingsChange
	}
	reloader := k.store.reloader()
	if reloader == nil {
		return nil
	}
	commit, err := reloadCredentials(ctx, reloader, k.next.Settings)
	if err == nil {
		c.credentials = append(c.credentials, commit)
	}
	return err
}

// revertPlugins undoes the replacements of a reload that was refused later.
func (c *change) revertPlugins() {
	for i := range c.kept {
		k := &c.kept[i]
		if err := c.stores.usePlugin(context.Background(), k.managedStore, &k.old); err != nil {
			c.stores.log.Warn("The store keeps its new plugin although the reload has failed",
				"store", k.old.Name, "error", err)
		}
	}
}

// usePlugin hands an open store to the plugin of a plan, unless that has it already.
func (s *Stores) usePlugin(ctx context.Context, managed *managedStore, p *Planned) error {
	if managed.planned.origin == p.origin {
		return nil
	}
	if err := managed.store.handTo(ctx, p.Driver); err != nil {
		return fmt.Errorf("replacing its plugin: %w", err)
	}
	s.mu.Lock()
	managed.planned.Driver = p.Driver
	managed.planned.origin = p.origin
	s.mu.Unlock()
	s.log.Info("Storage plugin replaced", "store", p.Name)
	return nil
}

func (s *Store) handTo(ctx context.Context, driver storage.Driver) error {
	adopter, ok := driver.(storeAdopter)
	if !ok {
		return errors.New("its runtime needs a restart for that")
	}
	r, ok := s.inner.(*rebuildable)
	if !ok {
		return adopter.Adopt(ctx, s.inner)
	}
	if err := r.do(func(current storage.Store) error { return adopter.Adopt(ctx, current) }); err != nil {
		return err
	}
	r.swapMu.Lock()
	defer r.swapMu.Unlock()
	r.driver = driver
	return nil
}
