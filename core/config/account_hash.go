package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/sdk/option"
)

// This file replaces {{account-hash()}} and its relatives in a tree, before the options are read from it.

// accountHash matches the functions that stand for the hash of an account's name.
var accountHash = regexp.MustCompile(`\{\{\s*[aA]ccount-[hH]ash[a-zA-Z-]*\s*\([^{}]*\)\s*\}\}`)

// An edit returns a changed copy of a value, which shares the unchanged parts.
type edit func(*option.Value) *option.Value

// replaceAccountHashes returns the tree with hashes in the exports, imports and mappings of accounts. The functions
// stay in templates and in the deny lists of remotes, whose accounts are known later. Any other use is reported: as a
// literal token, it would void a deny list.
func replaceAccountHashes(tree *option.Value, report *option.Report) *option.Value {
	var uses option.Report
	refuseAccountHashes(tree, topLevel(), &uses)
	if len(uses.Errors) == 0 {
		return tree
	}
	tree = editFields(tree, hashTexts(accounthash.Names{Own: DefaultAccount}), "mappings", "maps")
	tree = editFields(tree, hashAccounts, "accounts")

	const placeholder = "NAME"
	inDenyList := hashTexts(accounthash.Names{Own: placeholder, LeafRemote: placeholder})
	inRemote := func(remote *option.Value) *option.Value {
		return editFields(remote, inDenyList, "deny_imports", "deny_import", "deny_exports", "deny_export")
	}
	inLeafNodes := func(block *option.Value) *option.Value { return editFields(block, eachItem(inRemote), "remotes") }
	rest := editFields(tree, hashAccounts, accountTemplatesKey)
	rest = editFields(rest, inLeafNodes, "leafnodes", "leaf")
	refuseAccountHashes(rest, topLevel(), report)
	return tree
}

// hashAccounts is hashAccount for a map of accounts.
func hashAccounts(accounts *option.Value) *option.Value {
	changed := *accounts
	changed.Fields = slices.Clone(accounts.Fields)
	for i, field := range accounts.Fields {
		changed.Fields[i].Value = hashAccount(field.Value, field.Key)
	}
	return &changed
}

// hashAccount replaces the functions that are available in the block of an account.
func hashAccount(block *option.Value, name string) *option.Value {
	own := hashTexts(accounthash.Names{Own: name})
	inExport := func(entry *option.Value) *option.Value { return editFields(entry, own, "stream", "service") }
	inImport := func(entry *option.Value) *option.Value {
		both := hashTexts(accounthash.Names{Own: name, Import: exporterOf(entry)})
		inSource := func(source *option.Value) *option.Value { return editFields(source, both, "subject") }
		return editFields(editFields(entry, inSource, "stream", "service"), both, "to", "prefix")
	}
	block = editFields(block, eachItem(inExport), "exports")
	block = editFields(block, eachItem(inImport), "imports")
	return editFields(block, own, "mappings", "maps")
}

// exporterOf returns the account that an entry of imports names, or "".
func exporterOf(entry *option.Value) string {
	for _, source := range entry.Fields {
		for _, field := range source.Value.Fields {
			if strings.EqualFold(field.Key, "account") {
				return field.Value.Text
			}
		}
	}
	return ""
}

// hashTexts replaces the functions in all strings and keys. A text with one that is not available stays as it is.
func hashTexts(names accounthash.Names) edit {
	replace := func(text string) string {
		replaced, err := names.Replace(text)
		if err != nil {
			return text
		}
		return replaced
	}
	return func(v *option.Value) *option.Value { return withTexts(v, replace) }
}

// editFields applies an edit to the fields of a map that have one of the lower-case keys.
func editFields(v *option.Value, change edit, keys ...string) *option.Value {
	changed := *v
	changed.Fields = slices.Clone(v.Fields)
	for i, field := range v.Fields {
		if slices.Contains(keys, strings.ToLower(field.Key)) {
			changed.Fields[i].Value = change(field.Value)
		}
	}
	return &changed
}

// eachItem applies an edit to the items of a list.
func eachItem(change edit) edit {
	return func(v *option.Value) *option.Value {
		changed := *v
		changed.List = slices.Clone(v.List)
		for i, item := range v.List {
			changed.List[i] = change(item)
		}
		return &changed
	}
}

// refuseAccountHashes reports each use of the functions. It skips the definitions of variables, whose values it meets
// where they are used.
func refuseAccountHashes(v *option.Value, at location, report *option.Report) {
	check := func(text string, pos option.Position) {
		if !strings.Contains(text, "{{") {
			return
		}
		if call := accountHash.FindString(text); call != "" {
			report.Errorf(pos, "the function %q is not available here: write the hash itself", call)
		}
	}
	check(v.Text, v.Pos)
	for _, element := range v.List {
		refuseAccountHashes(element, at, report)
	}
	for _, field := range v.Fields {
		child := at.child(field.Key)
		if field.Referenced && at.definesVariable(child) {
			continue
		}
		check(field.Key, field.Pos)
		refuseAccountHashes(field.Value, child, report)
	}
}

// definesVariable reports whether a field that is used as a variable is not also an option of the block at l.
func (l location) definesVariable(field location) bool {
	hasTable := l.option != nil && l.option.Table != nil
	return hasTable && (field.option == nil || strings.HasPrefix(string(l.option.Type), "map of"))
}
