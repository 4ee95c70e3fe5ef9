package store

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// This file words the move that stands in for an edit which no store takes in place: another name, or a key.

// renameAdvice says how the data of old gets the name of heir, which the next plan has in the same location.
func renameAdvice(next *Plan, old, heir *Planned) string {
	const refusal = "A store cannot be renamed, so the new name needs a location of its own.\n  "
	switch {
	case old.written == nil || heir.written == nil:
		return refusal + "Undo the change"
	case old.shared:
		return refusal + "Keep the old name, move the data to a local store, and from there to the new one"
	}
	return refusal + entriesAdvice(next, old, relocated(heir, heir.Name), heir.Name)
}

// explainUnsealed adds the settings that encrypt the data of a store to ErrNotSealed.
func (p *Plan) explainUnsealed(err error, plain *Planned) error {
	if !errors.Is(err, ErrNotSealed) || plain.written == nil && plain.Name != Implicit {
		return err
	}
	name := "sealed"
	for n := 2; p.find(name) != nil; n++ {
		name = "sealed" + strconv.Itoa(n)
	}
	key := snippet.Block("seal", snippet.Set("key", snippet.Elided{}))
	if plain.written == nil {
		dir := snippet.Set("dir", filepath.Join(plain.path(), name))
		driver := snippet.Set("driver", fileDriver)
		entries := []snippet.Setting{snippet.Block(name, driver, dir, key, moveFrom(Implicit))}
		if p.Of(Default) == Implicit {
			entries = append(entries, snippet.Set("default", name))
		}
		return fmt.Errorf(`%w. Write %s in %s, with the key in place of "..."`,
			err, p.syntax().Format(entries...), p.syntax().Place("storage"))
	}
	old := *plain
	old.Master = nil
	old.written = without(plain.written, "seal")
	heir := relocated(plain, name)
	if len(old.written.Fields) < len(plain.written.Fields) { // the new store takes over the seal block
		return fmt.Errorf("%w. %s", err, entriesAdvice(p, &old, heir, name))
	}
	return fmt.Errorf("%w. %s", err, entriesAdvice(p, &old, heir, name, key))
}

// relocated returns a store with the same settings, but a location that is derived from a name. It changes nothing for
// a driver whose location it does not know.
func relocated(p *Planned, name string) *Planned {
	name = strings.ToLower(unsafeInNames.ReplaceAllString(name, "_"))
	key, path := pathOptions[p.Driver.Describe().Name], filepath.Clean(p.path())
	extension := filepath.Ext(path)
	location := strings.TrimSuffix(path, extension) + "-" + name + extension
	if tables, inDatabase := p.tables(); inDatabase {
		key, location = "prefix", fmt.Sprintf("%.20s%.11s_", cmp.Or(tables.prefix, "trellis_"), name)
	}
	if key == "" || p.Driver.Describe().Options.Lookup(key) == nil {
		return p
	}
	moved := *p
	moved.written = without(p.written, key)
	moved.written.Fields = append(moved.written.Fields, textField(key, location))
	return &moved
}

var unsafeInNames = regexp.MustCompile(`\W`)

// without returns a copy of a block that lacks one key.
func without(block *option.Value, key string) *option.Value {
	kept := *block
	kept.Fields = slices.DeleteFunc(slices.Clone(block.Fields), func(f option.Field) bool {
		return strings.EqualFold(f.Key, key)
	})
	return &kept
}

// renamedStore returns the newly opened store that has the logs of one that is not configured, or nil.
func (c *change) renamedStore(former string) *Planned {
	for name, logs := range c.logs {
		for _, l := range logs {
			if where, _ := c.stores.catalogue.Where(l.id); where == former {
				return c.plan.find(name)
			}
		}
	}
	return nil
}
