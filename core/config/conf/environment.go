package conf

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// ParseLiteral is [ParseValue] for a reference whose text string options take literally. Options of other types still
// read it as a value, and report it if it is none.
func ParseLiteral(name, text string, env func(string) (string, bool), pos option.Position) *option.Value {
	parsed, err := ParseValue(name, text, env, pos)
	return literal(name, text, parsed, err, pos)
}

// literal returns the value for a variable's text, given the result of parsing it.
func literal(name, text string, parsed *option.Value, err error, pos option.Position) *option.Value {
	variable := &option.Variable{Name: name, Literal: true, Text: literalText(text), Parsed: parsed}
	value := option.Value{Kind: option.String, Pos: pos, Text: variable.Text}
	if err != nil {
		variable.SyntaxError = err.Error()
	} else if variable.Truncated = isTruncated(parsed); parsed.Kind != option.String {
		value = *parsed
	}
	value.Variable = variable
	value.Invisible = syntax.InvisibleEdge(text)
	return &value
}

// literalText returns a variable's text without a final line ending, which secrets copied from files often have. A
// text that is one quoted string is unquoted.
func literalText(text string) string {
	p := parser{text: strings.TrimSpace(text), line: 1}
	if r := p.peek(); r == '"' || r == '\'' {
		if quoted, err := p.parseQuoted(option.Position{}); err == nil && p.atEnd() {
			return quoted.Text
		}
	}
	return strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")
}

// variable returns the value of an environment variable. With lenient set, a text that is not exactly one value is
// taken literally.
func (w surroundings) variable(name string, pos option.Position, lenient bool) (*option.Value, error) {
	if w.env == nil {
		return nil, ErrUndefined
	}
	text, ok := w.env(name)
	if !ok {
		return nil, ErrUndefined
	}
	if slices.Contains(w.expanding, name) {
		return nil, &CycleError{Name: name}
	}
	w.expanding = append(slices.Clip(w.expanding), name)
	value, err := w.parseVariable(name, text, pos)
	if lenient && (err != nil || isTruncated(value)) {
		return literal(name, text, value, err, pos), nil
	}
	return value, err
}

// takesLiteralText reports whether a field's value may come from a variable that is not a value of the language.
// Connection strings contain blanks and commas, and nats-server has no such option to stay compatible with.
func takesLiteralText(key string) bool { return strings.EqualFold(key, "dsn") }

// parseVariable parses text as the value of a field of a file of its own, so that everything a value may be is
// understood, and what follows it is dropped. The value takes the position pos throughout, since text has none.
func (w surroundings) parseVariable(name, text string, pos option.Position) (*option.Value, error) {
	const key = "pk"
	w.expansion = nil // only what is written in a file is expanded
	p := parser{text: key + "=" + text, line: 1, world: w}
	root, err := p.parseRoot()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(root.Fields, func(field option.Field) bool { return field.Key == key })
	if i < 0 {
		return nil, ErrUndefined
	}
	value := relocate(root.Fields[i].Value, pos)
	read, rest := p.text[len(key)+1:p.firstValueEnd], p.text[p.firstValueEnd:]
	droppedQuote := strings.HasSuffix(read, "'") && !strings.HasPrefix(strings.TrimSpace(read), "'")
	if droppedQuote || strings.TrimSpace(strings.TrimFunc(rest, isBlank)) != "" {
		value.Variable = &option.Variable{Name: name, Truncated: true}
	} else if value.Kind == option.String && value.Text == "" { // a warning may have to name the variable
		value.Variable = &option.Variable{Name: name}
	}
	return value, nil
}

func isTruncated(v *option.Value) bool { return v.Variable != nil && v.Variable.Truncated }

// WarnTruncated adds a warning to the report for each environment variable of which the tree holds only a part. The
// warning does not show the variable's text.
func WarnTruncated(tree *option.Value, report *option.Report) {
	warned := make(map[string]bool)
	var walk func(v *option.Value)
	walk = func(v *option.Value) {
		if isTruncated(v) && !v.Variable.Literal && !warned[v.Variable.Name] {
			warned[v.Variable.Name] = true
			report.Warnf(v.Pos, "only the start of environment variable %s is used, because its text is parsed as "+
				"a value: put quotes around the text inside the variable to use all of it", v.Variable.Name)
		}
		for _, element := range v.List {
			walk(element)
		}
		for _, field := range v.Fields {
			walk(field.Value)
		}
	}
	walk(tree)
}
