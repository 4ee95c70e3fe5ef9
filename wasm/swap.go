package wasm

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

var (
	errVolatile   = errors.New("the store is volatile, replacing its module would lose all data")
	errOtherStore = errors.New("the module is not a store of the same name, capabilities and limits")
	errSwapped    = fmt.Errorf("%w: its module was replaced", storage.ErrStopped)
)

// restart switches the open stores to the module's current file.
func (d *storageDriver) restart(ctx context.Context, a *artefact.Artefact) error {
	was := d.Describe()
	if was.Capabilities&storage.Persistent == 0 {
		return errVolatile
	}
	fresh, _, err := readPlugin(ctx, a)
	if err != nil {
		return err
	}
	if is := fresh.manifest.Storage; is == nil || is.Name != was.Name || is.Capabilities != was.Capabilities ||
		is.Limits != was.Limits {
		return errOtherStore
	}
	fresh.figures = d.plugin.figures
	for open := range d.stores.Range {
		p, err := fresh.compile(ctx) // while the store still serves
		if err != nil {
			return err
		}
		if err := open.(*applier).swapProgram(p); err != nil {
			return errors.Join(err, p.close(ctx))
		}
	}
	return nil
}

// swapProgram closes the store and reopens it with another program, which the applier then owns. If the new program
// finds a different state, the old one reopens the store.
func (a *applier) swapProgram(fresh *program) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.program
	err := a.handOver(func() { a.program = fresh }, func() { a.program = old })
	if err == nil {
		a.own(fresh)
	}
	return err
}

// Adopt moves an open, persistent store from another module to this one. After an error the other module continues.
func (d *storageDriver) Adopt(ctx context.Context, open storage.Store) error {
	s, ok := open.(*store)
	if !ok {
		return errors.New("another runtime needs a restart")
	}
	a := s.applier
	a.mu.Lock()
	old, settings := a.opened, a.config
	a.mu.Unlock()
	fresh, err := d.plugin.open(ctx, frame.Storage, settings, old.hostState.host) // while the store still serves
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	fresh.storeContext = old.storeContext
	err = errors.New("another granted folder needs a restart")
	if fresh.hostState.grants.files.folder == old.hostState.grants.files.folder {
		err = a.handOver(func() { a.opened = fresh }, func() { a.opened = old })
	}
	if err != nil {
		return errors.Join(err, fresh.close())
	}
	a.own(nil)
	a.driver.stores.Delete(a)
	a.driver = d
	d.stores.Store(a, nil)
	_ = old.close() // it has nothing left to write
	return nil
}

// handOver closes the store, makes a change and reopens it. If it then has a different state, handOver undoes the
// change and reopens it again. The caller holds mu.
func (a *applier) handOver(change, undo func()) error {
	if err := a.askLocked(&frame.Question{Call: frame.Sync}, new(frame.Reply), func() {}); err != nil {
		return err
	}
	final, err := a.shut()
	if err != nil {
		return errors.Join(err, a.resume())
	}
	change()
	err = a.resume()
	if err == nil {
		err = checkContinuity(a.unreported, final)
	}
	if err != nil {
		_, _ = a.shut() // err already describes the failure
		undo()
		return errors.Join(err, a.resume())
	}
	return nil
}

// checkContinuity returns an error unless a reopened store is writable and has the final state of the closed one.
func checkContinuity(o *storage.Opening, final storage.State) error {
	if o.Previous != final {
		return fmt.Errorf("the new module found a different store state: %+v, expected %+v", o.Previous, final)
	}
	return o.Unwritable
}

// resume opens the store in a new epoch, which the next Reopen reports. The caller holds mu.
func (a *applier) resume() error {
	opening, err := a.begin()
	if err == nil {
		a.unreported = &opening
	}
	return err
}

// own takes ownership of a program, and closes that of the previous swap. The caller holds mu.
func (a *applier) own(p *program) {
	if a.owned != nil {
		a.owned.close(context.Background()) // cannot fail once its instance is closed
	}
	a.owned = p
}
