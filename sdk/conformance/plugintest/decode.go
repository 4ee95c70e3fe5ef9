package plugintest

import (
	"bytes"
	"cmp"
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"slices"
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

// decode decodes the value. It refuses unknown fields, and text after the value. Otherwise it is as lenient as
// encoding/json, for which files of cases have been written.
func (s source) decode(to any) error {
	err := json.Unmarshal(s.text, to, jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false),
		json.RejectUnknownMembers(true))
	if syntax, invalid := errors.AsType[*jsontext.SyntacticError](err); invalid {
		return s.explainSyntax(syntax)
	}
	if semantic, mistaken := errors.AsType[*json.SemanticError](err); mistaken {
		return s.from(int(semantic.ByteOffset)).errorf("%s", explainMistake(semantic))
	}
	return err
}

func (s source) explainSyntax(err *jsontext.SyntacticError) error {
	at := s.from(int(err.ByteOffset))
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return s.from(len(s.text) - 1).errorf("unexpected end of the file")
	case jsontext.Value(s.text[:err.ByteOffset]).IsValid():
		return at.errorf("text after the closing brace")
	}
	return at.errorf("%w", err.Err)
}

// explainMistake describes an error of the decoder with JSON's type names in place of Go's.
func explainMistake(err *json.SemanticError) string {
	field := strings.Join(slices.Collect(err.JSONPointer.Tokens()), ".")
	if field != "" {
		field += ": "
	}
	switch {
	case err.Err == json.ErrUnknownName:
		return fmt.Sprintf("unknown field %q", err.JSONPointer.LastToken())
	case err.Err != nil && err.JSONKind != '0':
		return field + err.Err.Error()
	}
	got := cmp.Or(map[jsontext.Kind]string{'[': "array", '{': "object"}[err.JSONKind], err.JSONKind.String())
	return fmt.Sprintf("%sexpected %s, got %s", field, jsonType(err.GoType), got)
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
