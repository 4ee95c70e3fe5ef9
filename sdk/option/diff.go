package option

import (
	"fmt"
	"reflect"
	"strings"
)

// Difference is one option whose value differs between two configurations.
type Difference struct {
	// Path is the option's name, qualified by its enclosing blocks: "cluster.name".
	Path     string
	Option   *Option
	Old, New any
	// prefix is the Reload.Prefix of the enclosing block.
	prefix string
	always bool // an enclosing block has Reload.Always
}

// Refusal returns the reason why a reload cannot apply the difference, or "".
// Secrets do not appear in it.
func (d Difference) Refusal() string {
	name := d.Option.Reload.Refused
	if name == "" {
		// A block is compared as a whole only if it was added or removed.
		name = d.Option.Reload.Presence
	}
	if name == "" {
		return ""
	}
	if d.prefix != "" {
		name = d.prefix + `: field "` + name + `"`
	}
	return fmt.Sprintf("config reload not supported for %s: old=%s, new=%s",
		name, d.Option.Show(d.Old), d.Option.Show(d.New))
}

// Lines returns the lines to log after the difference has been applied, if any.
func (d Difference) Lines() []string {
	switch line := d.Option.Reload.Line; {
	case d.Option.lines != nil:
		return d.Option.lines(d.Old, d.New)
	case line == "":
		return nil
	case strings.Contains(line, "%v"):
		return []string{fmt.Sprintf(line, d.Option.Show(d.New))}
	default:
		return []string{line}
	}
}

// Diff compares two structs option by option, in the order of the rows. It ignores source positions.
func (s *Schema[P]) Diff(old, new P) []Difference {
	var diffs []Difference
	for _, f := range s.fields {
		if f.load == nil {
			continue
		}
		before, after := f.load(old), f.load(new)
		if sameValue(reflect.ValueOf(before), reflect.ValueOf(after)) {
			continue
		}
		if nested := f.nested(old, new); nested != nil {
			diffs = append(diffs, nested...)
			continue
		}
		diffs = append(diffs, Difference{Path: f.desc.Name, Option: f.desc, Old: before, New: after})
	}
	return diffs
}

// nested returns the differences inside a block. It returns nil if the option must be compared as a whole: it is not a
// block, the block was added or removed, or the block cannot be reloaded and has a change that is not exempt.
func (b Binding[P]) nested(old, new P) []Difference {
	if b.diff == nil {
		return nil
	}
	reload := b.desc.Reload
	diffs := b.diff(old, new)
	for i := range diffs {
		d := &diffs[i]
		if reload.Refused != "" && !d.Option.Reload.Always && !d.always {
			return nil
		}
		d.always = d.always || reload.Always
		d.Path = b.desc.Name + "." + d.Path
		if d.prefix == "" {
			d.prefix = reload.Prefix
		}
	}
	return diffs
}

// diffBlocks is like Diff, but returns nil if either block is absent.
func (s *Schema[P]) diffBlocks(old, new P) []Difference {
	if isZero(old) || isZero(new) {
		return nil
	}
	return s.Diff(old, new)
}
