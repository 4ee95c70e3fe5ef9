package config

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// This file handles keys that are written more than once. The later entry replaces the earlier one, unless
// merge_blocks names it.

const mergeBlocksKey = "merge_blocks"

var repeatedRows = []option.Binding[*Options]{
	option.Into(option.TextOrList(mergeBlocksKey).
		Doc("Top-level blocks that are merged, not replaced, when they are written more than once."),
		func(o *Options) *[]string { return &o.MergeBlocks }),
}

func checkMergeBlocks(o *Options, report *option.Report) {
	for _, name := range o.MergeBlocks {
		if Table().Lookup(name) == nil {
			report.Errorf(o.Pos(mergeBlocksKey), "%s: there is no top-level option %q", mergeBlocksKey, name)
		}
	}
}

// mergeBlocks returns the tree with the repeated blocks merged that merge_blocks names.
func mergeBlocks(tree *option.Value) *option.Value {
	merged := *tree
	for _, o := range blocksToMerge(tree) {
		var entries, others []option.Field
		for _, field := range merged.Fields {
			if Table().Lookup(field.Key) == o {
				entries = append(entries, syntax.History(field)...)
			} else {
				others = append(others, field)
			}
		}
		if len(entries) > 1 {
			merged.Fields = append(others, mergeEntries(entries))
		}
	}
	return &merged
}

// blocksToMerge reads merge_blocks. Its errors are reported later, with those of all options.
func blocksToMerge(tree *option.Value) (blocks []*option.Option) {
	for _, field := range slices.Backward(tree.Fields) {
		if !strings.EqualFold(field.Key, mergeBlocksKey) {
			continue
		}
		for _, name := range append([]*option.Value{field.Value}, field.Value.List...) {
			if o := Table().Lookup(name.Text); o != nil {
				blocks = append(blocks, o)
			}
		}
		break
	}
	return blocks
}

// mergeEntries merges the maps at the end of a key's entries, recursively. Any other value replaces what precedes it.
func mergeEntries(entries []option.Field) option.Field {
	first := len(entries)
	for first > 0 && entries[first-1].Value.Kind == option.Map {
		first--
	}
	if len(entries)-first < 2 {
		return syntax.Latest(entries)
	}
	last := entries[len(entries)-1]
	scope := syntax.NewScope(last.Pos)
	for _, entry := range entries[first:] {
		if entry.Value.OptionalInclude {
			scope.Value().OptionalInclude = true
		}
		if entry.Value.EmptyInclude {
			scope.Value().EmptyInclude = true
		}
		if entry.Value.BlankInclude {
			scope.Value().BlankInclude = true
		}
		for _, field := range entry.Value.Fields {
			scope.Set(field)
		}
	}
	last.Value = scope.Value()
	for i, field := range last.Value.Fields {
		last.Value.Fields[i] = mergeEntries(syntax.History(field))
	}
	return syntax.Latest(append(entries[:first:first], last))
}
