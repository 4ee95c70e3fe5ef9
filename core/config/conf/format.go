package conf

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// ErrNotWritable: the language has no way to write a value or a key.
var ErrNotWritable = errors.New("cannot be written in the NATS configuration language")

// Format writes a document in the NATS configuration language. The error names the
// position of what it has no way to write.
func Format(d *syntax.Document) ([]byte, error) {
	f := formatter{document: d}
	if err := f.fields(d.Root); err != nil {
		return nil, err
	}
	return []byte(f.text.String()), nil
}

// formatter writes one file.
type formatter struct {
	document *syntax.Document
	text     strings.Builder
	indent   int
}

// line writes a line at the current indentation.
func (f *formatter) line(text string) {
	if text != "" {
		f.text.WriteString(strings.Repeat("  ", f.indent) + text)
	}
	f.text.WriteString("\n")
}

func (f *formatter) comments(texts []string) {
	for _, text := range texts {
		f.line(syntax.CommentLine(text))
	}
}

// fields writes the entries of a map, a line each.
func (f *formatter) fields(m *option.Value) error {
	for _, field := range m.Fields {
		before := f.document.Notes(field.Value).Before
		if f.indent == 0 && f.text.Len() > 0 && (before != nil || f.spansLines(field.Value)) {
			f.line("")
		}
		f.comments(before)
		if _, ok := syntax.IncludeOf(field); ok {
			if err := f.value("", field.Value, ""); err != nil {
				return err
			}
			continue
		}
		key, err := formatKey(field.Key, field.Pos)
		if err != nil {
			return err
		}
		separator := ": "
		if field.Value.Kind == option.Map {
			separator = " "
		}
		if err := f.value(key+separator, field.Value, ""); err != nil {
			return err
		}
	}
	f.comments(f.document.Notes(m).Inside)
	return nil
}

// value writes a value between what stands before it on its line and what ends it.
func (f *formatter) value(before string, v *option.Value, after string) error {
	switch {
	case v.Kind == option.Map:
		return f.nested(before, v, "{", "}", after, func() error { return f.fields(v) })
	case f.spansLines(v):
		return f.nested(before, v, "[", "]", after, func() error { return f.elements(v) })
	case v.Kind == option.List:
		texts := make([]string, len(v.List))
		for i, element := range v.List {
			text, err := formatScalar(element)
			if err != nil {
				return err
			}
			texts[i] = text
		}
		f.line(before + "[" + strings.Join(texts, ", ") + "]" + after + f.document.Remark(v))
		return nil
	}
	text, err := formatScalar(v)
	if err != nil {
		return err
	}
	f.line(before + text + after + f.document.Remark(v))
	return nil
}

// nested writes a value that spans lines.
func (f *formatter) nested(before string, v *option.Value, opening, closing, after string, write func() error) error {
	f.line(before + opening + f.document.Remark(v))
	f.indent++
	if err := write(); err != nil {
		return err
	}
	f.indent--
	f.line(closing + after)
	return nil
}

func (f *formatter) elements(list *option.Value) error {
	for _, element := range list.List {
		f.comments(f.document.Notes(element).Before)
		if err := f.value("", element, ","); err != nil {
			return err
		}
	}
	f.comments(f.document.Notes(list).Inside)
	return nil
}

// spansLines reports whether a value takes several lines: every map does, and a list
// unless it is a short one of scalars without comments.
func (f *formatter) spansLines(v *option.Value) bool {
	if v.Kind != option.List {
		return v.Kind == option.Map
	}
	const room = 90
	length := 0
	for _, element := range v.List {
		n := f.document.Notes(element)
		if element.Kind == option.Map || element.Kind == option.List || n.Before != nil || n.Behind != "" {
			return true
		}
		length += len(element.Text) + len(", ")
	}
	return length > room || f.document.Notes(v).Inside != nil
}

// formatScalar writes a value that is no map and no list.
func formatScalar(v *option.Value) (string, error) {
	if name, ok := syntax.ReferenceOf(v); ok {
		return "$" + name, nil
	}
	if in, ok := syntax.InclusionOf(v); ok {
		path, err := quotedKey(in.Path, v.Pos)
		if in.Optional {
			return "include? " + path, err
		}
		return "include " + path, err
	}
	switch v.Kind {
	case option.Bool:
		return strconv.FormatBool(v.Bool), nil
	case option.Int:
		return strconv.FormatInt(v.Int, 10), nil
	case option.Float:
		text := strconv.FormatFloat(v.Float, 'f', -1, 64)
		if !strings.Contains(text, ".") {
			text += ".0"
		}
		return text, nil
	case option.Time:
		if v.Time.Nanosecond() != 0 {
			return "", unwritable(v.Pos, "a fraction of a second")
		}
		return v.Time.UTC().Format(time.RFC3339), nil
	}
	return quote(v.Text), nil
}

// quote writes a string in double quotes. What is not UTF-8, and what does not
// print, is written byte by byte.
func quote(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for len(text) > 0 {
		r, width := utf8.DecodeRuneInString(text)
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + text[:1])
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r < ' ' || r == 0x7f || r == utf8.RuneError && width == 1 || syntax.Invisible(r):
			b.WriteString(hexEscapes(text[:width]))
		default:
			b.WriteString(text[:width])
		}
		text = text[width:]
	}
	b.WriteByte('"')
	return b.String()
}

// formatKey writes a key, in quotes where it needs them.
func formatKey(key string, pos option.Position) (string, error) {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."
	if key != "" && strings.Trim(key, plain) == "" && !isInclude(key) && key[0] != '-' {
		return key, nil
	}
	return quotedKey(key, pos)
}

// quotedKey writes a text in quotes in which nothing is escaped.
func quotedKey(text string, pos option.Position) (string, error) {
	for _, mark := range []string{`"`, `'`} {
		if !strings.Contains(text, mark) && !strings.Contains(text, "\x00") {
			return mark + text + mark, nil
		}
	}
	return "", unwritable(pos, fmt.Sprintf("the key %q", text))
}

func unwritable(pos option.Position, what string) error {
	return fmt.Errorf("%v: %s %w", pos, what, ErrNotWritable)
}
