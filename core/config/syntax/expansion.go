package syntax

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/internal/base/interpolate"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
)

const (
	expandKey = "expand_variables"
	// maxExpansion bounds the bytes that all references of a configuration yield. Keys that refer to each other can
	// double a text in each line.
	maxExpansion = 64 << 20
)

var errExpansionSize = fmt.Errorf("references yield more than %d MiB in all", maxExpansion>>20)

// Expansion replaces the references in the strings of one configuration. It is not safe for concurrent use. A nil
// Expansion leaves strings as they are.
type Expansion struct {
	env     func(string) (string, bool)
	yielded int            // bytes
	files   filetext.Files // those that references have read
}

// NewExpansion returns the expansion for a configuration, or nil unless its main file sets expand_variables. The option
// may stand behind the strings that it applies to, so the file is first read as a document, by parse.
func NewExpansion(
	name string, data []byte, env func(string) (string, bool), parse func(string, []byte) (*Document, error),
) (*Expansion, error) {
	text, err := Decode(name, data)
	if err != nil || !strings.Contains(strings.ToLower(text), expandKey) {
		return nil, err
	}
	d, err := parse(name, data)
	if err != nil {
		return nil, err
	}
	if field := expandField(d.Root); field == nil || !field.Value.Bool {
		return nil, nil
	}
	return &Expansion{env: env, files: make(filetext.Files)}, nil
}

// expandField returns the entry of expand_variables that counts, or nil.
func expandField(root *option.Value) *option.Field {
	for i, field := range slices.Backward(root.Fields) {
		if strings.EqualFold(field.Key, expandKey) {
			return &root.Fields[i]
		}
	}
	return nil
}

// Check returns an error if the finished tree asks for an expansion that has not taken place, or the reverse.
// Otherwise it records in the root which files were read.
func (e *Expansion) Check(root *option.Value) error {
	field := expandField(root)
	if field != nil && field.Value.Kind == option.Bool && field.Value.Bool != (e != nil) {
		return fmt.Errorf("%v: %s must be written as true or false in the main file", field.Pos, expandKey)
	}
	if e == nil {
		return nil
	}
	if len(e.files) > 0 {
		root.FileTexts = e.files
	}
	return checkKeys(root)
}

// Redact returns a parser's error without the texts that references have read from files.
func (e *Expansion) Redact(err error) error {
	if e == nil {
		return err
	}
	return e.files.Err(err)
}

func checkKeys(v *option.Value) error {
	for _, field := range v.Fields {
		if interpolate.Contains(field.Key) {
			return fmt.Errorf("%v: the key %q has a reference, but only values are expanded", field.Pos, field.Key)
		}
	}
	for _, child := range children(v) {
		if err := checkKeys(child); err != nil {
			return err
		}
	}
	return nil
}

// Expand returns a value that is written in the file of files, with its references replaced if it is a string. refer
// looks up the keys that are in scope there. The error has no position.
func (e *Expansion) Expand(
	v *option.Value, files Files, refer func(name string) (*option.Value, bool),
) (*option.Value, error) {
	if e == nil || v.Kind != option.String || !interpolate.Contains(v.Text) {
		return v, nil
	}
	text, err := interpolate.Expand(v.Text, resolver{e, files, refer})
	if err != nil {
		return nil, err
	}
	if scalar := plainScalar(text); scalar != nil && interpolate.IsReference(v.Text) {
		scalar.Pos = v.Pos
		parsed := *scalar
		parsed.Pos = option.Position{} // a reload compares variables
		scalar.Variable = &option.Variable{Name: v.Text, Literal: true, Text: text, Parsed: &parsed}
		return scalar, nil
	}
	expanded := &option.Value{Kind: option.String, Pos: v.Pos, Text: text, Invisible: v.Invisible}
	if InvisibleEdge(v.Text) == 0 {
		expanded.Invisible = InvisibleEdge(text)
	}
	if text == "" { // some options refuse that, and name the reference
		expanded.Variable = &option.Variable{Name: v.Text, Literal: true, Parsed: &option.Value{Kind: option.String}}
	} else if strings.HasPrefix(text, ":") && strings.HasPrefix(v.Text, "${") { // it may be an address without its host
		expanded.Variable = &option.Variable{Name: v.Text, Text: text}
	}
	return expanded, nil
}

// plainScalar returns the number or boolean that prints as exactly this text, or nil. A text with a suffix stays a
// string, which each option reads in its own way: "2m" may be two minutes.
func plainScalar(text string) *option.Value {
	if text == "true" || text == "false" {
		return &option.Value{Kind: option.Bool, Bool: text == "true"}
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		return &option.Value{Kind: option.Int, Int: n}
	}
	f, err := strconv.ParseFloat(text, 64)
	if err == nil && strings.Contains(text, ".") && strconv.FormatFloat(f, 'f', -1, 64) == text {
		return &option.Value{Kind: option.Float, Float: f}
	}
	return nil
}

// resolver resolves the references of one string.
type resolver struct {
	expansion *Expansion
	files     Files
	refer     func(name string) (*option.Value, bool)
}

func (r resolver) Variable(name string) (text string, found bool, err error) {
	value, found := r.refer(name)
	switch {
	case found:
		text, err = textOf(name, value)
	case r.expansion.env != nil:
		text, found = r.expansion.env(name)
		text = withoutLineEnd(text)
	}
	if err != nil {
		return "", false, err
	}
	return text, found, r.count(text)
}

func (r resolver) File(path string) (string, error) {
	if !filepath.IsAbs(path) {
		path = r.files.beside(path)
	}
	data, err := readWith(r.files.source.ReadValue, path)
	if err != nil {
		return "", err
	}
	decoded, err := textfile.DecodeWithNUL(data) // it may be the key of a sealed store
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: path, Err: err}
	}
	text := withoutLineEnd(string(decoded))
	if text == "" { // it may be half written, and an empty token turns authentication off
		return "", errors.New("the file " + path + " is empty")
	}
	if line := strings.TrimSpace(text); line != text && !strings.Contains(line, "\n") { // a secret would differ unseen
		return "", errors.New("the file " + path + " has blanks or empty lines around its text: remove them")
	}
	r.expansion.files[path] = text
	return text, r.count(text)
}

func (r resolver) count(text string) error {
	r.expansion.yielded += len(text)
	if r.expansion.yielded > maxExpansion {
		return errExpansionSize
	}
	return nil
}

func withoutLineEnd(text string) string {
	return strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")
}

// textOf returns the value of a key as a part of a string.
func textOf(name string, v *option.Value) (string, error) {
	if v.Variable != nil && v.Variable.Literal {
		return v.Variable.Text, nil
	}
	switch v.Kind {
	case option.String:
		return v.Text, nil
	case option.Bool:
		return strconv.FormatBool(v.Bool), nil
	case option.Int:
		return strconv.FormatInt(v.Int, 10), nil
	case option.Float:
		return strconv.FormatFloat(v.Float, 'f', -1, 64), nil
	}
	return "", fmt.Errorf("the key %s is no string, number or boolean, so it cannot be a part of a string", name)
}
