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
	errForgets    = errors.New("the store is volatile, replacing its module would lose all data")
	errOtherStore = errors.New("the module is not a store of the same name, capabilities and limits")
	errExchanged  = fmt.Errorf("%w: its module was replaced", storage.ErrStopped)
)

// restart has the stores that are open go on in the module as it is now.
func (d *storageDriver) restart(ctx context.Context, a *artefact.Artefact) error {
	was := d.Describe()
	if was.Capabilities&storage.Persistent == 0 {
		return errForgets
	}
	fresh, _, err := readPlugin(ctx, a)
	if err != nil {
		return err
	}
	if is := fresh.manifest.Storage; is == nil || is.Name != was.Name || is.Capabilities != was.Capabilities || is.Limits != was.Limits {
		return errOtherStore
	}
	fresh.figures = d.plugin.figures
	for open := range d.stores.Range {
		p, err := fresh.compile(ctx) // while the store still serves
		if err != nil {
			return err
		}
		if err := open.(*applier).exchange(p); err != nil {
			return errors.Join(err, p.close(ctx))
		}
	}
	return nil
}

// exchange closes the store and has a program open it, which from then on is the applier's to close. If that finds anything else than
// there was, the old one opens it again.
func (a *applier) exchange(fresh *program) error {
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
		err = continues(a.untold, final)
	}
	if err != nil {
		_, _ = a.shut() // what is wrong with it is known
		a.program = old
		return errors.Join(err, a.resume())
	}
	a.own(fresh)
	return nil
}

// continues returns why a store that was opened cannot take the place of one that ended in a state.
func continues(o *storage.Opening, final storage.State) error {
	if o.Previous != final {
		return fmt.Errorf("the new module found a different store state: %+v, expected %+v", o.Previous, final)
	}
	return o.Unwritable
}

// resume opens the store in an epoch of which Reopen is to tell. The caller holds mu.
func (a *applier) resume() error {
	opening, err := a.begin()
	if err == nil {
		a.untold = &opening
	}
	return err
}

// own closes the program of the exchange before, and keeps another. The caller holds mu.
func (a *applier) own(p *program) {
	if a.owned != nil {
		a.owned.close(context.Background()) // its instance is closed, and nothing else could fail
	}
	a.owned = p
}
