package conf

import (
	"strings"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// include reads the path that follows the word of a directive at pos, and adds the
// fields of the files there to the innermost map.
func (p *parser) include(word string, pos option.Position) error {
	in, err := p.parseInclusion(word, pos, ";}")
	if err != nil {
		return err
	}
	if p.document != nil {
		p.innermost().Add(in.Field(pos))
		return nil
	}
	if !in.IsPlain() {
		p.innermost().Value().OptionalInclude = true
	}
	roots, err := p.world.include(in, p.path)
	if err == nil {
		err = p.innermost().Join(roots)
	}
	if err != nil {
		return includeError(in, pos, err)
	}
	return nil
}

// includeElements reads a directive in a list, and returns an element for each file.
func (p *parser) includeElements(word string) ([]*option.Value, error) {
	pos := p.position()
	p.skipTo(p.pos + len(word))
	in, err := p.parseInclusion(word, pos, ",]")
	if err != nil {
		return nil, err
	}
	if p.document != nil {
		return []*option.Value{in.Field(pos).Value}, nil
	}
	roots, err := p.world.include(in, p.path)
	if err != nil {
		return nil, includeError(in, pos, err)
	}
	return roots, nil
}

// includeError keeps the text of nats-server for the directive that it has, and adds the position to the others.
func includeError(in syntax.Inclusion, pos option.Position, cause error) error {
	err := &IncludeError{Pos: pos, Path: in.Path, Err: cause}
	if in.IsPlain() {
		return err
	}
	return positioned(pos, err)
}

// directiveAhead returns the word of the directive that the next element of a list is, or "". Without a path behind
// it, the word is a string.
func (p *parser) directiveAhead() string {
	rest := p.text[p.pos:]
	length := strings.IndexAny(rest[:min(len(rest), len("include? "))], " \t")
	if length < 0 || !isInclude(rest[:length]) {
		return ""
	}
	path := strings.TrimLeftFunc(rest[length:], isBlank)
	if path == "" || strings.Contains(",]#/\r\n", path[:1]) {
		return ""
	}
	return rest[:length]
}

// parseInclusion reads the path that follows the word of a directive at pos.
func (p *parser) parseInclusion(word string, pos option.Position, terminators string) (syntax.Inclusion, error) {
	written, err := p.parsePath(terminators)
	if err != nil {
		return syntax.Inclusion{}, err
	}
	path, err := p.expand(&option.Value{Kind: option.String, Pos: pos, Text: written})
	if err != nil {
		return syntax.Inclusion{}, err
	}
	if path.Variable != nil {
		path.Text = path.Variable.Text
	}
	return syntax.Inclusion{Path: path.Text, Optional: strings.HasSuffix(word, "?")}, nil
}

// parsePath reads the path of an include: quoted, or up to a blank, a newline or one of the terminators.
func (p *parser) parsePath(terminators string) (string, error) {
	p.skipBlanks()
	switch r := p.peek(); {
	case r == '"':
		return p.verbatim("Unexpected EOF in double quoted include")
	case r == '\'':
		return p.verbatim("Unexpected EOF in quoted include")
	case isNewline(r):
		return "", p.refusePath("found new line")
	case r == '[':
		return "", p.refusePath("found start of an array")
	case r == '{':
		return "", p.refusePath("found start of a map")
	case r == '(':
		return "", p.refusePath("found start of a block")
	case r == '-', isDigit(r):
		return "", p.refusePath("found start of a number")
	case r == '\\':
		return "", p.refusePath("found escape sequence")
	}
	start := p.pos
	p.skipWhile(func(r rune) bool {
		return !isBlank(r) && !isNewline(r) && !strings.ContainsRune(terminators, r) && r != end
	})
	return p.text[start:p.pos], nil
}

// refusePath reads the rune that cannot begin a path and returns the error.
func (p *parser) refusePath(found string) error {
	p.next()
	return p.fail("Expected include value but " + found)
}

// include reads and parses the files that a directive of the one being read names. path is that of its parser.
func (w surroundings) include(in syntax.Inclusion, path []string) ([]*option.Value, error) {
	var roots []*option.Value
	err := w.files.Each(in, func(file syntax.Files, data []byte) error {
		inner := w
		inner.files = file
		root, err := inner.parse(file.Name(), data, path)
		syntax.NoteIfBlank(root, data)
		roots = append(roots, root)
		return err
	})
	return roots, err
}
