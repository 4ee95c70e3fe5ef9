package wasm

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/artefact"
)

// CheckGrants returns the error with which Load refuses a module that lacks grants, or nil. It reads only the module's
// imports, so it is quick, and leaves all other faults of the module to Load.
func (Runtime) CheckGrants(a *artefact.Artefact) error {
	module, _, err := readModule(a)
	if err != nil {
		return err
	}
	given := grantsOf(a.Settings)
	return missingGrantsError(a, given.missing(functionImports(module)))
}

// missing returns the sorted names of the grants that imported functions need, and that are not given. imports yields
// the module and the name of each function.
func (g *grants) missing(imports iter.Seq2[string, string]) (names guestgrant.Names) {
	for module, name := range imports {
		known, _ := functionNamed(module, name)
		if known.grant != "" && !slices.Contains(names, known.grant) && !g.has(known.grant) {
			names = append(names, known.grant)
		}
	}
	slices.Sort(names)
	return names
}

// ownerKinds says what a configuration calls the driver of each contract.
var ownerKinds = map[string]string{"auth": "authenticator", "storage": "store", "transform": "transform"}

// missingGrantsError returns the error for missing grants, with the line that the artefact's configuration needs. It
// returns nil if none is missing.
func missingGrantsError(a *artefact.Artefact, names guestgrant.Names) error {
	if len(names) == 0 {
		return nil
	}
	owner := "the plugin"
	if contract, name, _ := strings.Cut(a.Name, "/"); ownerKinds[contract] != "" {
		owner = fmt.Sprintf("%s %q", ownerKinds[contract], name)
	}
	syntax := snippet.NATS
	if a.Settings != nil {
		syntax = snippet.For(a.Settings.Pos().File)
	}
	hasBlock := a.Settings.Has("grants")
	remedy := "Add " + guestgrant.Addition(syntax, "grants", owner, hasBlock, names.Settings())
	if !hasBlock {
		remedy += ", next to its `wasm`"
	}
	return fmt.Errorf("%s: %w", a.Location, &guestgrant.MissingError{Names: names, Remedy: remedy})
}

// functionImports yields the module and the name of each imported function. It stops at anything that is malformed, and
// at the import of a table, a memory or a global, which no guest may have.
func functionImports(module []byte) iter.Seq2[string, string] {
	const functionKind = 0
	return func(yield func(string, string) bool) {
		entries := importSection(module)
		count, size := binary.Uvarint(entries)
		for ; count > 0 && size > 0; count-- {
			from, rest, hasModule := prefixed(entries[size:])
			name, rest, hasName := prefixed(rest)
			isFunction := hasModule && hasName && len(rest) > 0 && rest[0] == functionKind
			if !isFunction || !yield(string(from), string(name)) {
				return
			}
			entries = rest[1:]
			_, size = binary.Uvarint(entries) // the index of the function's type
		}
	}
}

// importSection returns the content of a module's import section, or nil.
func importSection(module []byte) []byte {
	const importID = 2
	for rest := module[min(len(module), preambleSize):]; len(rest) > 0; {
		s, next, ok := nextSection(rest)
		if !ok {
			return nil
		}
		if rest[0] == importID {
			return s.content
		}
		rest = next
	}
	return nil
}
