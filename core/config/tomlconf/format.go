package tomlconf

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// ErrNotWritable: TOML has no way to write a value.
var ErrNotWritable = errors.New("cannot be written in TOML")

// Format writes a document in TOML. Tables stand behind the other keys of the table
// around them, as TOML wants it; those that are referred to are written inline, so
// that they stand before what refers to them. The error names the position of what
// TOML has no way to write.
func Format(d *syntax.Document) ([]byte, error) {
	f := formatter{document: d, named: d.References(), directives: make(map[*option.Value][]string)}
	if err := f.table(nil, d.Root); err != nil {
		return nil, err
	}
	f.comments(d.Notes(d.Root).Inside)
	return []byte(f.text.String()), nil
}

// formatter writes one file.
type formatter struct {
	document *syntax.Document
	named    map[string]bool // names that something refers to
	// directives holds the comments of the lists of paths, which the document does not have.
	directives map[*option.Value][]string
	text       strings.Builder
}

func (f *formatter) line(text string) { f.text.WriteString(text + "\n") }

func (f *formatter) comments(texts []string) {
	for _, text := range texts {
		f.line(syntax.CommentLine(text))
	}
}

// table writes the keys of a table, and then the tables in it. Those before a directive are written inline, to keep
// their order.
func (f *formatter) table(path []string, m *option.Value) error {
	fields, err := f.withDirectives(m, path == nil)
	if err != nil {
		return err
	}
	inlineUntil := 0
	for i, field := range fields {
		if isDirective(field.Key, path == nil) {
			inlineUntil = i
		}
	}
	var later []option.Field
	for i, field := range fields {
		if i >= inlineUntil && f.inTableForm(field) {
			later = append(later, field)
			continue
		}
		if err := f.pair(field); err != nil {
			return err
		}
	}
	if path != nil {
		f.comments(f.document.Notes(m).Inside)
	}
	for _, field := range later {
		if err := f.tables(append(path[:len(path):len(path)], formatKey(field.Key)), field.Value); err != nil {
			return err
		}
	}
	return nil
}

// inTableForm reports whether a field is written with a header of its own.
func (f *formatter) inTableForm(field option.Field) bool {
	v := field.Value
	if f.named[field.Key] {
		return false
	}
	if v.Kind == option.Map {
		return true
	}
	if v.Kind != option.List || len(v.List) == 0 {
		return false
	}
	for _, element := range v.List {
		if element.Kind != option.Map {
			return false
		}
	}
	return true
}

// tables writes a table, or an array of them.
func (f *formatter) tables(path []string, v *option.Value) error {
	name := strings.Join(path, ".")
	if v.Kind == option.Map {
		f.text.WriteString("\n")
		f.comments(f.document.Notes(v).Before)
		f.line("[" + name + "]" + f.document.Remark(v))
		return f.table(path, v)
	}
	introduction := f.document.Notes(v)
	for i, element := range v.List {
		f.text.WriteString("\n")
		if i == 0 {
			f.comments(introduction.Before)
			f.comments(remark(introduction.Behind))
		}
		f.comments(f.document.Notes(element).Before)
		f.line("[[" + name + "]]" + f.document.Remark(element))
		if err := f.table(path, element); err != nil {
			return err
		}
	}
	f.comments(introduction.Inside)
	return nil
}

// pair writes a key and its value.
func (f *formatter) pair(field option.Field) error {
	before := slices.Concat(f.directives[field.Value], f.document.Notes(field.Value).Before,
		f.hoisted(field.Value))
	if len(before) > 0 && f.text.Len() > 0 {
		f.text.WriteString("\n")
	}
	f.comments(before)
	text, err := f.value(field.Value)
	if err != nil {
		return err
	}
	f.line(formatKey(field.Key) + " = " + text + f.document.Remark(field.Value))
	return nil
}

// hoisted returns the comments inside a map that is written inline and so has no
// place for them. Lists keep theirs.
func (f *formatter) hoisted(v *option.Value) []string {
	if v.Kind != option.Map {
		return nil
	}
	var texts []string
	for _, field := range v.Fields {
		n := f.document.Notes(field.Value)
		texts = slices.Concat(texts, n.Before, remark(n.Behind), f.hoisted(field.Value))
	}
	return append(texts, f.document.Notes(v).Inside...)
}

// remark returns a comment as those on lines of their own are kept.
func remark(behind string) []string {
	if behind == "" {
		return nil
	}
	return []string{behind}
}

// value writes a value; only lists can take several lines.
func (f *formatter) value(v *option.Value) (string, error) {
	if name, ok := syntax.ReferenceOf(v); ok {
		if !isName(name) {
			return "", unwritable(v.Pos, fmt.Sprintf("a reference to %q", name))
		}
		return `"$` + name + `"`, nil
	}
	if in, ok := syntax.InclusionOf(v); ok { // in a list
		path, err := quote(escapeDollar(in.Path), v.Pos)
		return "{ " + formatKey(directiveKey(in, false)) + " = " + path + " }", err
	}
	switch v.Kind {
	case option.List:
		return f.list(v)
	case option.Map:
		return f.inline(v)
	case option.Bool:
		return strconv.FormatBool(v.Bool), nil
	case option.Int:
		return strconv.FormatInt(v.Int, 10), nil
	case option.Float:
		return float(v)
	case option.Time:
		return v.Time.Format(time.RFC3339Nano), nil
	}
	return quote(escapeDollar(v.Text), v.Pos)
}

func (f *formatter) list(v *option.Value) (string, error) {
	const room = 90
	texts := make([]string, len(v.List))
	length, commented := 0, f.document.Notes(v).Inside != nil
	for i, element := range v.List {
		text, err := f.value(element)
		if err != nil {
			return "", err
		}
		texts[i] = text
		length += len(text) + len(", ")
		n := f.document.Notes(element)
		commented = commented || n.Before != nil || n.Behind != "" || f.hoisted(element) != nil
	}
	if length < room && !commented {
		return "[" + strings.Join(texts, ", ") + "]", nil
	}
	// The lines go through a formatter of their own, as they belong behind the key.
	lines := formatter{document: f.document, named: f.named}
	lines.line("[")
	for i, element := range v.List {
		lines.comments(slices.Concat(f.document.Notes(element).Before, f.hoisted(element)))
		lines.line("  " + texts[i] + "," + f.document.Remark(element))
	}
	lines.comments(f.document.Notes(v).Inside)
	return lines.text.String() + "]", nil
}

func (f *formatter) inline(v *option.Value) (string, error) {
	fields, err := f.withDirectives(v, false)
	if err != nil {
		return "", err
	}
	texts := make([]string, len(fields))
	for i, field := range fields {
		text, err := f.value(field.Value)
		if err != nil {
			return "", err
		}
		texts[i] = formatKey(field.Key) + " = " + text
	}
	if len(texts) == 0 {
		return "{}", nil
	}
	return "{ " + strings.Join(texts, ", ") + " }", nil
}

func float(v *option.Value) (string, error) {
	if math.IsInf(v.Float, 0) || math.IsNaN(v.Float) {
		return "", unwritable(v.Pos, "a number that is not finite")
	}
	text := strconv.FormatFloat(v.Float, 'g', -1, 64)
	if !strings.ContainsAny(text, ".e") {
		text += ".0"
	}
	return text, nil
}

// escapeDollar keeps a text from being taken for a reference.
func escapeDollar(text string) string {
	name := strings.TrimLeft(text, "$")
	if name != text && isName(name) {
		return "$" + text
	}
	return text
}

// formatKey writes one part of a key, in quotes where it needs them.
func formatKey(name string) string {
	if name != "" && strings.Trim(name, bareKey) == "" {
		return name
	}
	text, _ := quote(strings.ToValidUTF8(name, "\ufffd"), option.Position{})
	return text
}

// quote writes a string in double quotes.
func quote(text string, pos option.Position) (string, error) {
	if !utf8.ValidString(text) {
		return "", unwritable(pos, "a text that is not UTF-8")
	}
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String(), nil
}

func unwritable(pos option.Position, what string) error {
	return fmt.Errorf("%v: %s %w", pos, what, ErrNotWritable)
}
