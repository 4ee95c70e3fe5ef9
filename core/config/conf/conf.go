package conf

import (
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// ParseFile reads the configuration file at path and everything it includes,
// and returns the root of the tree, a Map. Positions carry path as given.
//
// env answers for environment variables; nil means that there are none. A file
// that cannot be read is reported by the error of syntax.ReadFile, anything else by
// the error types of this package.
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
	root, err := world.parse(name, data, nil)
	if err != nil {
		return nil, expansion.Redact(err)
	}
	if err := expansion.Check(root); err != nil {
		return nil, err
	}
	return root, nil
}

// ParseValue reads text as a reference to an environment variable would: as the
// value of a field. name is the variable's; env answers for the variables that
// text refers to. Every position in the value is pos.
func ParseValue(name, text string, env func(string) (string, bool), pos option.Position) (*option.Value, error) {
	world := surroundings{env: env, files: syntax.NewFiles("", nil), expanding: []string{name}}
	return world.parseVariable(name, text, pos)
}

// ParseDocument reads one file as it is written: references and includes are not
// looked up, so they cannot be wrong.
func ParseDocument(name string, data []byte) (*syntax.Document, error) {
	text, err := syntax.Decode(name, data)
	if err != nil {
		return nil, err
	}
	d := syntax.NewDocument()
	p := parser{file: name, text: text, line: 1, document: d}
	root, err := p.parseRoot()
	if err != nil {
		return nil, err
	}
	d.Complete(root)
	return d, nil
}

// surroundings is what a file is read in: where its variables and includes come
// from, and which of both are being read already.
type surroundings struct {
	env       func(string) (string, bool)
	files     syntax.Files
	expansion *syntax.Expansion // nil without expand_variables
	expanding []string          // names of the environment variables being read, outermost first
}

// parse reads one file in w. path has the keys of the fields within which it is included.
func (w surroundings) parse(name string, data []byte, path []string) (*option.Value, error) {
	text, err := syntax.Decode(name, data)
	if err != nil {
		return nil, err
	}
	p := parser{
		file: name, text: text, line: 1,
		world: w,
		path:  path,
	}
	return p.parseRoot()
}
