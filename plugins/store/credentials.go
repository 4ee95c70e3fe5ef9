package store

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/sdk/option"
)

// credentialReloader is a driver's store that can change its credentials while it is open. The options that hold them
// have Reload.Always.
type credentialReloader interface {
	// ReloadCredentials reads the credentials again, also from files. They take effect when commit is called.
	ReloadCredentials(ctx context.Context, settings *option.Settings) (commit func(), err error)
}

// prepareOpen prepares the reload of a store that stays open. Only its credentials may change.
func (c *change) prepareOpen(ctx context.Context, managed *managedStore, next *Planned) error {
	old := &managed.planned
	if old.origin != next.origin || old.Driver.Describe().Name != next.Driver.Describe().Name {
		return fmt.Errorf("%w. %s", errStoreChanges, moveAdvice(old.Name))
	}
	reloader, reloads := managed.store.inner.(credentialReloader)
	before, after := old.written, next.written
	if reloads {
		before = withoutCredentials(before, old.Driver.Describe().Options)
		after = withoutCredentials(after, next.Driver.Describe().Options)
	}
	if !option.Same(before, after) {
		return errStoreChanges
	}
	if !reloads {
		return nil
	}
	commit, err := reloader.ReloadCredentials(ctx, next.Settings)
	if err == nil {
		c.credentials = append(c.credentials, commit)
	}
	return err
}

// withoutCredentials returns a copy of a block without the options that a reload can change, and without variables.
func withoutCredentials(block *option.Value, table *option.Table) *option.Value {
	if block == nil || table == nil {
		return block
	}
	kept := *block
	kept.Fields = nil
	for _, field := range block.Fields {
		described := table.Lookup(field.Key)
		switch {
		case described == nil && field.Referenced && hostTable.Lookup(field.Key) == nil:
			continue
		case described == nil:
		case described.Reload.Always:
			continue
		default:
			field.Value = withoutCredentials(field.Value, described.Table)
		}
		kept.Fields = append(kept.Fields, field)
	}
	return &kept
}
