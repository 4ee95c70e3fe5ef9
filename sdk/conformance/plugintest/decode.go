package plugintest

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"strings"
)

// source is a JSON value with its position in a file.
type source struct {
	path string
	line int // of the first byte
	text []byte
}

// from returns the part of the source that begins at offset.
func (s source) from(offset int) source {
	offset = min(max(offset, 0), len(s.text))
	return source{path: s.path, line: s.line + bytes.Count(s.text[:offset], []byte("\n")), text: s.text[offset:]}
}

// atKey returns the source from a quoted key on, or all of it if the key is absent or ambiguous.
func (s source) atKey(quoted string) source {
	if bytes.Count(s.text, []byte(quoted)) != 1 {
		return s
	}
	return s.from(bytes.Index(s.text, []byte(quoted)))
}

// errorf returns an error that begins with the position.
func (s source) errorf(format string, args ...any) error {
	return fmt.Errorf("%s:%d: %w", s.path, s.line, fmt.Errorf(format, args...))
}

// decode decodes the value. It refuses unknown fields, and text after the value.
func (s source) decode(to any) error {
	decoder := json.NewDecoder(bytes.NewReader(s.text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(to)
	if err != nil {
		return s.explain(err)
	}
	rest := bytes.TrimLeft(s.text[decoder.InputOffset():], " \t\r\n")
	if len(rest) > 0 {
		return s.from(len(s.text) - len(rest)).errorf("text after the closing brace")
	}
	return nil
}

// explain adds the position to an error of the JSON decoder, and replaces Go's type names with JSON's.
func (s source) explain(err error) error {
	var syntax *json.SyntaxError
	var mistyped *json.UnmarshalTypeError
	key, unknown := strings.CutPrefix(err.Error(), "json: unknown field ")
	switch {
	case errors.As(err, &syntax):
		return s.from(int(syntax.Offset)-1).errorf("%w", err)
	case errors.As(err, &mistyped):
		text := fmt.Sprintf("expected %s, got %s", jsonType(mistyped.Type), mistyped.Value)
		if mistyped.Field != "" {
			text = mistyped.Field + ": " + text
		}
		return s.from(int(mistyped.Offset)-1).errorf("%s", text)
	case unknown:
		return s.atKey(key).errorf("unknown field %s", key)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return s.from(len(s.text) - 1).errorf("unexpected end of the file")
	}
	return s.errorf("%w", err)
}

// jsonType names the JSON values that decode into t.
func jsonType(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		return "a string"
	}
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.Struct, reflect.Map:
		return "an object"
	}
	return "an integer"
}

// caseSources returns the cases with their positions. A case that is not from the file is named by its number.
func (s *Suite) caseSources() []source {
	sources := make([]source, len(s.Cases))
	rest := s.file.atKey(`"cases"`)
	for i, text := range s.Cases {
		offset := bytes.Index(rest.text, text)
		if offset < 0 {
			sources[i] = source{path: fmt.Sprintf("case %d", i+1), line: 1, text: text}
			continue
		}
		sources[i] = source{path: rest.path, line: rest.from(offset).line, text: text}
		rest = rest.from(offset + len(text))
	}
	return sources
}

// label adds to a case's name where it is written, so that a failure shows the line.
func (s source) label(name string) string {
	return fmt.Sprintf("%s (%s:%d)", name, filepath.Base(s.path), s.line)
}
