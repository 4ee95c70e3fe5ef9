package tomlconf

import (
	"errors"
	"path/filepath"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// ParseFile reads the TOML file at path and everything it includes, and returns
// the root of the tree, a Map. Positions carry path as given.
//
// env answers for environment variables; nil means that there are none. A file
// that cannot be read is reported by the error of syntax.ReadFile, anything else by
// an *Error.
func ParseFile(path string, env func(string) (string, bool)) (*option.Value, error) {
	data, err := syntax.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, data, env, syntax.ReadFile)
}

// Parse is ParseFile for bytes that were read already: name stands in positions
// and is what includes are relative to, readFile reads included files (nil means
// that there are none to read).
func Parse(name string, data []byte, env func(string) (string, bool), readFile func(string) ([]byte, error)) (*option.Value, error) {
	return ParseFrom(syntax.NewSource(readFile), name, data, env)
}

// ParseFrom is Parse with another source of files.
func ParseFrom(source syntax.Source, name string, data []byte, env func(string) (string, bool)) (*option.Value, error) {
	expansion, err := syntax.NewExpansion(name, data, env, ParseDocument)
	if err != nil {
		return nil, err
	}
	world := surroundings{env: env, files: source.Files(name), expansion: expansion}
	root, err := world.parse(name, data)
	if err != nil {
		return nil, expansion.Redact(err)
	}
	if err := expansion.Check(root); err != nil {
		return nil, err
	}
	return root, nil
}

// ParseDocument reads one file as it is written: references and includes are not
// looked up, so they cannot be wrong.
func ParseDocument(name string, data []byte) (*syntax.Document, error) {
	d := syntax.NewDocument()
	root, err := surroundings{files: syntax.NewFiles(name, nil)}.read(name, data, d)
	if err != nil {
		return nil, err
	}
	d.Complete(root)
	return d, nil
}

// surroundings is what a file is read in: where its variables and includes come
// from.
type surroundings struct {
	env       func(string) (string, bool)
	files     syntax.Files
	expansion *syntax.Expansion // nil without expand_variables
}

// parse reads one file in w.
func (w surroundings) parse(name string, data []byte) (*option.Value, error) {
	return w.read(name, data, nil)
}

// read is parse, or, with a document, reads the file into it as it is written.
func (w surroundings) read(name string, data []byte, d *syntax.Document) (*option.Value, error) {
	body, err := syntax.Decode(name, data)
	if err != nil {
		return nil, err
	}
	lines := newLines(name, body)
	l := locator{text: body}
	statements, locateErr := l.statements()
	if errors.Is(locateErr, errDepth) { // before the library, which has no bound
		return nil, &Error{Pos: lines.position(0), Err: locateErr}
	}
	var raw map[string]any
	if _, err := toml.Decode(body, &raw); err != nil {
		return nil, syntaxError(lines, err)
	}
	if locateErr != nil {
		return nil, &Error{Pos: lines.position(0), Err: locateErr}
	}
	if d != nil {
		noteComments(d, lines, body, l.comments)
	}
	b := builder{world: w, lines: lines, root: newTable(lines.position(0), raw, nil, ""), document: d}
	return b.build(statements)
}

// noteComments puts the comments at offsets into a document.
func noteComments(d *syntax.Document, lines lines, body string, offsets []int) {
	for _, offset := range offsets {
		text, _, _ := strings.Cut(body[offset:], "\n")
		before := body[strings.LastIndexByte(body[:offset], '\n')+1 : offset]
		d.Comment(strings.TrimSpace(strings.TrimLeft(text, "#")), lines.position(offset).Line, strings.TrimSpace(before) == "")
	}
}

// include reads and parses the files that a directive of the one being read names.
func (w surroundings) include(in syntax.Inclusion) ([]*option.Value, error) {
	var roots []*option.Value
	err := w.files.Each(in, func(file syntax.Files, data []byte) error {
		inner := w
		inner.files = file
		root, err := inner.parseIncluded(file.Name(), data)
		syntax.NoteIfBlank(root, data)
		roots = append(roots, root)
		return err
	})
	return roots, err
}

// parseIncluded is parse, but also reads a JSON object, which no TOML file begins with, from a file named so.
func (w surroundings) parseIncluded(name string, data []byte) (*option.Value, error) {
	if strings.EqualFold(filepath.Ext(name), ".json") {
		text, err := syntax.Decode(name, data)
		if err == nil && strings.HasPrefix(strings.TrimSpace(text), "{") {
			return conf.Parse(name, data, nil, nil)
		}
	}
	return w.parse(name, data)
}
