package store

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/sdk/option"
)

// credentialReloader is a driver's store that can change its credentials while it is open. The options that hold them
// have Reload.Always.
type credentialReloader interface {
	// ReloadCredentials reads the credentials again, also from files. They take effect when commit is called.
	ReloadCredentials(ctx context.Context, settings *option.Settings) (commit func(), err error)
}

// reloader returns nil if the store cannot change its credentials.
func (s *Store) reloader() credentialReloader {
	if features, isPlugin := s.pluginFeatures(); isPlugin && !features.Reloads {
		return nil
	}
	reloader, _ := s.inner.(credentialReloader)
	return reloader
}

// sameSettings reports whether two plans of an open store differ in no more than a reload can change.
func (s *Store) sameSettings(old, next *Planned) bool {
	before, after := old.written, next.written
	if old.origin != "" {
		if !option.Same(hostSettings(before), hostSettings(after)) {
			return false
		}
		before = old.Settings.Written()
		after = next.Settings.Written()
	}
	if s.reloader() != nil {
		features, _ := s.pluginFeatures()
		before = withoutCredentials(before, old.Driver.Describe().Options, "", features.Credentials)
		after = withoutCredentials(after, next.Driver.Describe().Options, "", features.Credentials)
	}
	return option.Same(before, after)
}

// hostSettings returns the settings in a plugin's block that belong to neither its runtime nor its driver.
func hostSettings(block *option.Value) *option.Value {
	ours, _ := Split(block.Fields)
	kept := *block
	kept.Fields = slices.DeleteFunc(ours, func(f option.Field) bool {
		return slices.Contains([]string{"process", "wasm", "address", "config"}, hostTable.Lookup(f.Key).Name)
	})
	return &kept
}

// withoutCredentials returns a copy of a block without the options that a reload can change, and without variables.
// A plugin announces the paths of such options; prefix is that of the block.
func withoutCredentials(block *option.Value, table *option.Table, prefix string, announced []string) *option.Value {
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
		case described.Reload.Always, slices.Contains(announced, prefix+described.Name):
			continue
		default:
			field.Value = withoutCredentials(field.Value, described.Table, prefix+described.Name+".", announced)
		}
		kept.Fields = append(kept.Fields, field)
	}
	return &kept
}
