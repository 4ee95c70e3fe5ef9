package syntax

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

var (
	errNoMatch   = errors.New("no file matches")
	errRecursive = errors.New(`a pattern cannot have "**"`)
	errAbsolute  = errors.New("the path of an optional include must be relative to the including file")
)

// Inclusion is an include directive.
type Inclusion struct {
	// Path is a file's name or a pattern, relative to the including file.
	Path string
	// Optional allows that there is no such file.
	Optional bool
}

// InclusionOf returns the directive that a value of a [Document] stands for.
func InclusionOf(v *option.Value) (Inclusion, bool) {
	if v.Kind != option.Invalid || len(v.List) != 1 {
		return Inclusion{}, false
	}
	return Inclusion{Path: v.List[0].Text, Optional: v.Bool}, true
}

// Field returns the field that stands for the directive in a [Document]. In a list, the field's value does.
func (in Inclusion) Field(pos option.Position) option.Field {
	field := Include(in.Path, pos)
	field.Value.Bool = in.Optional
	return field
}

// IsPlain reports whether the directive names exactly one file.
func (in Inclusion) IsPlain() bool { return !in.Optional && !isPattern(in.Path) }

func isPattern(path string) bool { return strings.ContainsAny(path, "*?[") }

// Each calls visit with each file that f includes by a directive, in the byte order of their paths.
func (f Files) Each(in Inclusion, visit func(file Files, data []byte) error) error {
	if in.Optional && (filepath.IsAbs(in.Path) || strings.HasPrefix(in.Path, "/")) {
		return errAbsolute // it would be read as a relative one, and never be found
	}
	file, data, err := f.Include(in.Path)
	switch {
	case err == nil:
		return visit(file, data)
	case isPattern(in.Path):
		return f.eachMatch(in, visit)
	case in.Optional && errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

func (f Files) eachMatch(in Inclusion, visit func(file Files, data []byte) error) error {
	if strings.Contains(in.Path, "**") {
		return errRecursive
	}
	parts := strings.Split(filepath.ToSlash(filepath.Clean(in.Path)), "/")
	for _, part := range parts {
		if _, err := filepath.Match(part, ""); err != nil {
			return err
		}
	}
	paths, err := f.matches("", parts)
	if err != nil {
		return err
	}
	if len(paths) == 0 && !in.Optional {
		return fmt.Errorf("%w %s", errNoMatch, f.beside(in.Path))
	}
	slices.Sort(paths)
	for _, path := range paths {
		file, data, err := f.Include(path)
		if err == nil {
			err = visit(file, data)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.beside(path), err)
		}
	}
	return nil
}

// matches returns the files below dir that match the parts of a pattern. Paths are relative to the directory of f.
func (f Files) matches(dir string, parts []string) ([]string, error) {
	part, isLast := parts[0], len(parts) == 1
	if !isLast && !isPattern(part) {
		return f.matches(filepath.Join(dir, part), parts[1:])
	}
	entries, err := readWith(f.source.List, f.beside(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, entry := range entries {
		name, isDir := strings.CutSuffix(entry, "/")
		if isDir == isLast || !matchesName(part, name) {
			continue
		}
		if isLast {
			paths = append(paths, filepath.Join(dir, name))
			continue
		}
		below, err := f.matches(filepath.Join(dir, name), parts[1:])
		if err != nil {
			return nil, err
		}
		paths = append(paths, below...)
	}
	return paths, nil
}

func matchesName(pattern, name string) bool {
	matched, _ := filepath.Match(pattern, name) // the pattern has been checked
	return name == pattern || matched && !strings.HasPrefix(name, ".")
}

// NoteIfBlank marks the root of an included file that has no text. The root may be nil.
func NoteIfBlank(root *option.Value, data []byte) {
	if root != nil && len(bytes.TrimSpace(data)) == 0 {
		root.BlankInclude = true
	}
}

// Join adds the entries of the files that one directive has matched. Two of them must not set the same key, since
// their order comes from their names alone. They may share a block that an earlier merge_blocks of this map names.
func (s *Scope) Join(files []*option.Value) error {
	isIncomplete := func(file *option.Value) bool { return len(file.Fields) == 0 || file.EmptyInclude }
	if len(files) == 0 || slices.ContainsFunc(files, isIncomplete) {
		s.value.EmptyInclude = true
	}
	if len(files) == 0 || slices.ContainsFunc(files, func(file *option.Value) bool { return file.BlankInclude }) {
		s.value.BlankInclude = true
	}
	seen := make(keyTree)
	for _, file := range files {
		if file.OptionalInclude {
			s.value.OptionalInclude = true
		}
		for _, field := range file.Fields {
			if err := seen.add(field, s.merges(field.Key)); err != nil {
				return err
			}
			s.Set(field)
		}
	}
	return nil
}

// merges reports whether the map has a merge_blocks that names the key.
func (s *Scope) merges(key string) bool {
	i, ok := s.index["merge_blocks"]
	if !ok {
		return false
	}
	names := s.value.Fields[i].Value
	isKey := func(name *option.Value) bool { return strings.EqualFold(name.Text, key) }
	return isKey(names) || slices.ContainsFunc(names.List, isKey)
}

// keyTree holds the keys that files have set, with those inside merged blocks.
type keyTree map[string]keyEntry

type keyEntry struct {
	pos    option.Position
	inside keyTree // nil unless the value is a block that is merged
}

func (t keyTree) add(field option.Field, merged bool) error {
	merged = merged && field.Value.Kind == option.Map
	entry, exists := t[field.Key]
	if exists && (!merged || entry.inside == nil) {
		return fmt.Errorf("two matches set the key %q, at %v and at %v", field.Key, entry.pos, field.Pos)
	}
	if !exists {
		entry = keyEntry{pos: field.Pos}
		if merged {
			entry.inside = make(keyTree)
		}
		t[field.Key] = entry
	}
	if !merged {
		return nil
	}
	for _, inner := range field.Value.Fields {
		if err := entry.inside.add(inner, true); err != nil {
			return err
		}
	}
	return nil
}
