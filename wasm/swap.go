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
	if err := a.askLocked(&frame.Question{Call: frame.Sync}, new(frame.Reply), func() {}); err != nil {
		return err
	}
	final, err := a.shut()
	if err != nil {
		return errors.Join(err, a.resume())
	}
	old := a.program
	a.program = fresh
	if err = a.resume(); err == nil {
		err = checkContinuity(a.unreported, final)
	}
	if err != nil {
		_, _ = a.shut() // err already describes the failure
		a.program = old
		return errors.Join(err, a.resume())
	}
	a.own(fresh)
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
