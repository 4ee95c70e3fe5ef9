package option

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// JSON is a configuration tree encoded for a driver in a plugin.
type JSON struct {
	// Text has each field and list element on its own line, so that Locate can map the line of an error back to the
	// configuration file.
	Text  []byte
	lines []Position
}

// WriteJSON encodes a tree. A timestamp becomes a string. Strings keep their bytes, so Text is valid UTF-8 only if
// they are.
func WriteJSON(v *Value) JSON {
	w := jsonWriter{lines: []Position{v.Pos}}
	w.value(v)
	return JSON{Text: w.text, lines: w.lines}
}

// Locate maps a position in Text to the position in the original configuration.
func (j JSON) Locate(pos Position) Position {
	if pos.Line < 1 || pos.Line > len(j.lines) {
		return j.lines[0]
	}
	return j.lines[pos.Line-1]
}

type jsonWriter struct {
	text  []byte
	lines []Position // the source position of each line
}

func (w *jsonWriter) value(v *Value) {
	switch v.Kind {
	case String:
		w.string(v.Text)
	case Bool:
		w.text = strconv.AppendBool(w.text, v.Bool)
	case Int:
		w.text = strconv.AppendInt(w.text, v.Int, 10)
	case Float:
		w.float(v.Float, v.Text)
	case Time:
		w.string(v.Time.Format("2006-01-02T15:04:05.999999999Z07:00"))
	case List:
		w.text = append(w.text, '[')
		for i, item := range v.List {
			w.line(i, item.Pos)
			w.value(item)
		}
		w.text = append(w.text, ']')
	case Map:
		w.text = append(w.text, '{')
		for i, f := range v.Fields {
			w.line(i, f.Pos)
			w.string(f.Key)
			w.text = append(w.text, ':')
			w.value(f.Value)
		}
		w.text = append(w.text, '}')
	default:
		w.text = append(w.text, "null"...)
	}
}

// line starts a new line for a field or list element.
func (w *jsonWriter) line(index int, pos Position) {
	if index > 0 {
		w.text = append(w.text, ',')
	}
	w.text = append(w.text, '\n')
	if pos.IsZero() {
		pos = w.lines[0]
	}
	w.lines = append(w.lines, pos)
}

// string escapes only what JSON requires, because a guest may read a string without decoding it.
func (w *jsonWriter) string(s string) {
	w.text = append(w.text, '"')
	for _, c := range []byte(s) {
		switch short := strings.IndexByte("\"\\\b\f\n\r\t", c); {
		case short >= 0:
			w.text = append(w.text, '\\', `"\bfnrt`[short])
		case c < ' ':
			w.text = fmt.Appendf(w.text, `\u%04x`, c)
		default:
			w.text = append(w.text, c)
		}
	}
	w.text = append(w.text, '"')
}

// float writes the literal of f if it has one, and otherwise f in a form that is not decoded as an integer.
func (w *jsonWriter) float(f float64, literal string) {
	if parsed, err := strconv.ParseFloat(literal, 64); err == nil && parsed == f && json.Valid([]byte(literal)) {
		w.text = append(w.text, literal...)
		return
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		w.string(strconv.FormatFloat(f, 'g', -1, 64))
		return
	}
	from := len(w.text)
	w.text = strconv.AppendFloat(w.text, f, 'g', -1, 64)
	if !bytes.ContainsAny(w.text[from:], ".e") {
		w.text = append(w.text, ".0"...)
	}
}

// exactDigits is the number of decimal digits that a float64 always preserves.
const exactDigits = 15

// ParseJSON parses JSON text into a tree. file is used only in positions. Lines and columns count from 1.
func ParseJSON(file string, text []byte) (*Value, error) {
	if !utf8.Valid(text) {
		return nil, fmt.Errorf("%s: the text is not valid UTF-8", file)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	r := jsonReader{decoder: decoder, text: text, pos: Position{File: file, Line: 1, Column: 1}}
	v, err := r.value()
	if err == nil && len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 {
		err = fmt.Errorf("unexpected data after the value")
	}
	if err != nil {
		return nil, fmt.Errorf("%v: %w", r.at(), err)
	}
	return v, nil
}

// jsonReader decodes token by token, because a map would lose the order of the fields.
type jsonReader struct {
	decoder *json.Decoder
	text    []byte
	offset  int // the byte offset that pos corresponds to
	pos     Position
}

// at returns the position after the last token.
func (r *jsonReader) at() Position {
	for end := int(r.decoder.InputOffset()); r.offset < end; r.offset++ {
		r.pos.Column++
		if r.text[r.offset] == '\n' {
			r.pos.Line++
			r.pos.Column = 1
		}
	}
	return r.pos
}

func (r *jsonReader) value() (*Value, error) {
	token, err := r.decoder.Token()
	if err != nil {
		return nil, err
	}
	pos := r.at()
	switch t := token.(type) {
	case string:
		return &Value{Kind: String, Pos: pos, Text: t}, nil
	case bool:
		return &Value{Kind: Bool, Pos: pos, Bool: t}, nil
	case json.Number:
		if i, err := t.Int64(); err == nil {
			return &Value{Kind: Int, Pos: pos, Int: i}, nil
		}
		f, err := t.Float64()
		v := &Value{Kind: Float, Pos: pos, Float: f}
		if len(t) > exactDigits || f == 0 {
			v.Text = t.String()
		}
		return v, err
	case json.Delim:
		if t == '[' {
			return r.list(pos)
		}
		return r.object(pos)
	}
	return nil, fmt.Errorf("null is not a valid setting")
}

func (r *jsonReader) list(pos Position) (*Value, error) {
	v := &Value{Kind: List, Pos: pos}
	for r.decoder.More() {
		item, err := r.value()
		if err != nil {
			return nil, err
		}
		v.List = append(v.List, item)
	}
	_, err := r.decoder.Token()
	return v, err
}

func (r *jsonReader) object(pos Position) (*Value, error) {
	v := &Value{Kind: Map, Pos: pos}
	for r.decoder.More() {
		key, err := r.decoder.Token()
		if err != nil {
			return nil, err
		}
		pos := r.at()
		member, err := r.value()
		if err != nil {
			return nil, err
		}
		member.Pos = pos
		v.Fields = append(v.Fields, Field{Key: fmt.Sprint(key), Pos: pos, Value: member})
	}
	_, err := r.decoder.Token()
	return v, err
}
