package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/config/digest"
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

// location is a place in a tree, with the option that describes the value there.
type location struct {
	path   []string
	option *option.Option // nil if no table describes it, as in a driver's settings
}

func (l location) String() string { return strings.Join(l.path, ".") }

// child returns the location of a field. The path has an option's name, whichever alias is written.
func (l location) child(key string) location {
	var o *option.Option
	switch {
	case l.option == nil || l.option.Table == nil:
	case strings.HasPrefix(string(l.option.Type), "map of"):
		o = &option.Option{Name: key, Table: l.option.Table}
	default:
		o = l.option.Table.Lookup(key)
	}
	if o != nil {
		key = o.Name
	}
	return location{append(slices.Clip(l.path), key), o}
}

// replacedSecrets returns a warning for each entry that has replaced one with a secret, unless it repeats that secret.
func replacedSecrets(v *option.Value, at location) (warnings []option.Complaint) {
	for _, element := range v.List {
		warnings = append(warnings, replacedSecrets(element, at)...)
	}
	entries := make(map[string][]option.Field)
	var names []string
	for _, field := range v.Fields {
		name := at.child(field.Key).path[len(at.path)]
		if entries[name] == nil {
			names = append(names, name)
		}
		entries[name] = append(entries[name], syntax.History(field)...)
	}
	for _, name := range names {
		last := len(entries[name]) - 1
		latest := entries[name][last]
		warnings = append(warnings, lostSecrets(entries[name][:last], latest, at.child(name))...)
		warnings = append(warnings, replacedSecrets(latest.Value, at.child(name))...)
	}
	return warnings
}

func lostSecrets(earlier []option.Field, latest option.Field, at location) (warnings []option.Complaint) {
	if len(earlier) == 0 {
		return nil
	}
	kept := make(map[secret]bool)
	for _, s := range secretsIn(latest.Value, at) {
		kept[s] = true
	}
	for _, entry := range earlier {
		lost := slices.DeleteFunc(secretsIn(entry.Value, at), func(s secret) bool { return kept[s] })
		if len(lost) == 0 || entry.Referenced { // a variable was used before it was redefined
			continue
		}
		text := fmt.Sprintf("%q replaces the earlier one at %s, so the secret %q there is not used",
			at, entry.Pos, lost[0].path)
		warnings = append(warnings, option.Complaint{Pos: latest.Pos, Text: text})
	}
	return warnings
}

type secret struct{ path, value string }

var (
	// secretName matches the names of secrets that no table describes.
	secretName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)(^|_)(pass|password|token|secret|key|seed|dsn|previous)$`)
	})
	urlWithUser = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\w+://[^/\s]+@`) })
)

// holdsSecret reports whether a value at the location is a secret.
func (l location) holdsSecret(v *option.Value) bool {
	switch {
	case strings.Contains(v.Text, "@") && urlWithUser().MatchString(v.Text):
		return true
	case l.option != nil:
		return l.option.Secret
	}
	return v.Kind != option.Map && secretName().MatchString(l.path[len(l.path)-1])
}

func secretsIn(v *option.Value, at location) (secrets []secret) {
	if at.holdsSecret(v) && (v.Kind != option.String || v.Text != "") {
		return []secret{{at.String(), string(digest.JSON(v))}}
	}
	for _, element := range v.List {
		secrets = append(secrets, secretsIn(element, at)...)
	}
	for _, field := range v.Fields {
		secrets = append(secrets, secretsIn(field.Value, at.child(field.Key))...)
	}
	return secrets
}
