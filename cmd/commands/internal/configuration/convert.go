package configuration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/core/config/tomlconf"
	"github.com/trellismq/trellis/internal/base/interpolate"
	"github.com/trellismq/trellis/sdk/option"
)

func convertCommand() *cli.Command {
	return &cli.Command{
		Name:      "convert",
		Usage:     "write a configuration file in the other syntax",
		ArgsUsage: "FILE",
		Description: `A file in the NATS configuration language becomes TOML, a TOML file (its name ends in .toml) ` +
			`the NATS language. Comments, variables and includes are kept; the result is read again and compared ` +
			`with the original before anything is written.

   trellis config convert server.conf > server.toml
   trellis config convert server.conf -o server.toml    writes included files as well`,
		Flags: []cli.Flag{
			fileFlag(),
			&cli.StringFlag{
				Name:      "o",
				TakesFile: true,
				Usage:     "write to `FILE`, and included files to its directory; files that exist are not overwritten",
			},
		},
		Action: func(_ context.Context, cmd *cli.Command) error {
			file, err := fileOf(cmd)
			if err != nil {
				return err
			}
			return convert(cmd.Root().Writer, cmd.Root().ErrWriter, file, cmd.String("o"))
		},
	}
}

// ErrOtherMeaning means that the converted file would not be equivalent to the original.
var ErrOtherMeaning = errors.New(
	"conversion would change the meaning, which depends on the order of variables or includes")

// convert writes a file, or prints it when target is empty.
func convert(out, errs io.Writer, file, target string) error {
	file = filepath.Clean(file)
	c := converter{main: file, toTOML: !config.IsTOML(file), results: make(map[string][]byte)}
	if err := c.file(file); err != nil {
		return err
	}
	if err := c.compare(); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if target != "" {
		return c.write(target)
	}
	for _, name := range slices.Sorted(maps.Keys(c.results)) {
		if name != c.renamed(file) {
			fmt.Fprintf(errs, "%s is included: convert it too, or use -o\n", name)
		}
	}
	_, err := out.Write(c.results[c.renamed(file)])
	return err
}

// converter converts a file and those that it includes.
type converter struct {
	main    string
	toTOML  bool              // else from TOML
	results map[string][]byte // by new path
	open    []string          // the stack of files being converted
}

// renamed returns the name of a file in the other syntax.
func (c *converter) renamed(path string) string {
	if c.toTOML {
		return strings.TrimSuffix(path, ".conf") + ".toml"
	}
	return strings.TrimSuffix(path, ".toml") + ".conf"
}

// document parses a file in the main file's syntax, without resolving variables, and handles its includes.
func (c *converter) document(path string) (*syntax.Document, error) {
	if slices.Contains(c.open, path) {
		return nil, fmt.Errorf("%s: %w", path, syntax.ErrIncludeCycle)
	}
	c.open = append(c.open, path)
	defer func() { c.open = c.open[:len(c.open)-1] }()
	data, err := syntax.ReadFile(path)
	if err != nil {
		return nil, err
	}
	parse := tomlconf.ParseDocument
	if c.toTOML {
		parse = conf.ParseDocument
	}
	d, err := parse(path, data)
	if err != nil {
		return nil, err
	}
	return d, c.includes(d, d.Root, path)
}

// file converts one file, after those that it includes.
func (c *converter) file(path string) error {
	name := c.renamed(path)
	if _, done := c.results[name]; done {
		return nil
	}
	d, err := c.document(path)
	if err != nil {
		return err
	}
	format := conf.Format
	if c.toTOML {
		format = tomlconf.Format
	}
	c.results[name], err = format(d)
	return err
}

// includes converts the files that a value of a document includes. A single file that is included inside a block is
// inlined.
func (c *converter) includes(d *syntax.Document, m *option.Value, path string) error {
	if in, ok := syntax.InclusionOf(m); ok {
		return c.inclusion(in, m, path)
	}
	for _, element := range m.List {
		if err := c.includes(d, element, path); err != nil {
			return err
		}
	}
	for _, field := range slices.Clone(m.Fields) {
		var err error
		if in, ok := syntax.InclusionOf(field.Value); ok && m != d.Root && in.IsPlain() {
			err = c.inline(d, m, field.Value, path)
		} else {
			err = c.includes(d, field.Value, path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inclusion converts the files that a directive in the file at path names, and makes it name the results.
func (c *converter) inclusion(in syntax.Inclusion, directive *option.Value, path string) error {
	if interpolate.Contains(in.Path) {
		return fmt.Errorf("%v: cannot convert the files of a path with a variable", directive.Pos)
	}
	directive.List[0].Text = c.renamed(in.Path)
	return syntax.NewFiles(path, syntax.ReadFile).Each(in, func(file syntax.Files, _ []byte) error {
		return c.file(file.Name())
	})
}

// inline replaces a directive in the map m with the entries of its file. A file that has paths of its own, which are
// relative to it, stays a file.
func (c *converter) inline(d *syntax.Document, m, directive *option.Value, path string) error {
	in, _ := syntax.InclusionOf(directive)
	if interpolate.Contains(in.Path) {
		return c.inclusion(in, directive, path)
	}
	other, err := c.document(filepath.Join(filepath.Dir(path), in.Path))
	if err != nil {
		return err
	}
	if hasPaths(other.Root) {
		return c.inclusion(in, directive, path)
	}
	d.Splice(m, directive, other)
	return nil
}

func hasPaths(v *option.Value) bool {
	_, included := syntax.InclusionOf(v)
	inField := func(f option.Field) bool { return hasPaths(f.Value) }
	readsFile := interpolate.Contains(v.Text) && strings.Contains(v.Text, "file:")
	return included || readsFile || slices.ContainsFunc(v.List, hasPaths) || slices.ContainsFunc(v.Fields, inField)
}

// compare parses the original and the result, and returns an error unless they are equivalent. Unset environment
// variables and the files of references get placeholder values.
func (c *converter) compare() error {
	environment := func(name string) (string, bool) {
		if value, found := os.LookupEnv(name); found {
			return value, true
		}
		return `"value of ` + name + `"`, true
	}
	original := syntax.NewSource(syntax.ReadFile)
	original.ReadValue = func(path string) ([]byte, error) { return []byte("text of " + path), nil }
	before, err := config.ParseFrom(original, c.main, environment)
	if err != nil {
		return err
	}
	if null := declaredNull(before, "modules", "declare"); c.toTOML && null != nil {
		return fmt.Errorf("%v: TOML has no null, so remove this field", null.Pos)
	}
	converted := syntax.Source{Read: c.readResult, ReadValue: original.ReadValue, List: c.listResults}
	after, err := config.ParseFrom(converted, c.renamed(c.main), environment)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOtherMeaning, err)
	}
	if digest.Digest(before) != digest.Digest(after) {
		return ErrOtherMeaning
	}
	return nil
}

// declaredNull returns a null of JSON below a path of keys, or nil. In a declaration it differs from the text "null".
func declaredNull(v *option.Value, path ...string) (null *option.Value) {
	if len(path) == 0 && v.Kind == option.String && v.Notation == option.JSONNotation {
		return v
	}
	for _, element := range v.List {
		null = cmp.Or(null, declaredNull(element, path...))
	}
	for _, field := range v.Fields {
		if len(path) == 0 {
			null = cmp.Or(null, declaredNull(field.Value))
		} else if strings.EqualFold(field.Key, path[0]) {
			null = cmp.Or(null, declaredNull(field.Value, path[1:]...))
		}
	}
	return null
}

func (c *converter) readResult(name string) ([]byte, error) {
	if text, ok := c.results[filepath.Clean(name)]; ok {
		return text, nil
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

// listResults lists a directory as if it held only the converted files.
func (c *converter) listResults(dir string) ([]string, error) {
	var names []string
	for name := range c.results {
		below, err := filepath.Rel(dir, name)
		if err != nil || !filepath.IsLocal(below) {
			continue
		}
		first, _, isDir := strings.Cut(filepath.ToSlash(below), "/")
		if isDir {
			first += "/"
		}
		names = append(names, first)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// write writes the main result to target, and the included files to the same relative paths as before.
func (c *converter) write(target string) error {
	if _, err := os.Stat(filepath.Dir(target)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(c.results)) {
		path := target
		if name != c.renamed(c.main) {
			below, err := filepath.Rel(filepath.Dir(c.main), name)
			if err != nil {
				return err
			}
			path = filepath.Join(filepath.Dir(target), below)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
		}
		if err := create(path, c.results[name]); err != nil {
			return err
		}
	}
	return nil
}

// create writes a new file that only its owner can read, because it may hold passwords.
func create(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}
