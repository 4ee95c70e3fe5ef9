package bundle

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// MaxSize is the largest size of a source file and of a bundle, in bytes.
const MaxSize = 16 << 20

const (
	formatPrefix = "//! trellis script bundle "
	// FormatLine is the first line of a bundle.
	FormatLine = formatPrefix + "1\n"
	mapPrefix  = "//# sourceMappingURL=data:application/json;base64,"
)

var (
	// ErrNotBundle means that data was not made by package bundler, or is damaged.
	ErrNotBundle = errors.New("not a script bundle")
	// ErrOmitted means that this program cannot bundle or run scripts.
	ErrOmitted = errors.New("this is a slim build, without JavaScript and TypeScript; " +
		"install the full build, or build without -tags slim")
)

// Extensions are those of JavaScript and TypeScript files.
var Extensions = []string{".ts", ".mts", ".cts", ".js", ".mjs", ".cjs"}

// IsScript reports whether a file name has the extension of a JavaScript or TypeScript file.
func IsScript(path string) bool {
	return slices.Contains(Extensions, strings.ToLower(filepath.Ext(path)))
}

// Is reports whether data begins like a bundle of any version.
func Is(data []byte) bool { return bytes.HasPrefix(data, []byte(formatPrefix)) }

// Bundle is a parsed bundle. It is immutable.
type Bundle struct {
	// Code is an ES module whose default export is that of the script.
	Code []byte

	sourceMap *sourceMap
}

// Parse reads a bundle. The result refers to data.
func Parse(data []byte) (*Bundle, error) {
	switch {
	case len(data) > MaxSize:
		return nil, fmt.Errorf("the bundle is too large: it has %d bytes, the limit is %d MiB", len(data), MaxSize>>20)
	case !Is(data):
		return nil, ErrNotBundle
	case !bytes.HasPrefix(data, []byte(FormatLine)):
		return nil, fmt.Errorf("%w of version 1, which this program reads", ErrNotBundle)
	}
	end := bytes.LastIndex(data, []byte("\n"+mapPrefix)) + 1
	if end == 0 {
		return nil, fmt.Errorf("%w: its source map is missing", ErrNotBundle)
	}
	text, err := base64.StdEncoding.AppendDecode(nil, data[end+len(mapPrefix):])
	if err != nil {
		return nil, fmt.Errorf("%w: source map: %w", ErrNotBundle, err)
	}
	sourceMap, err := parseSourceMap(text)
	if err != nil {
		return nil, fmt.Errorf("%w: source map: %w", ErrNotBundle, err)
	}
	return &Bundle{Code: data[:end], sourceMap: sourceMap}, nil
}

// Position is a place in a source file. Lines and columns count from 1.
type Position struct {
	File         string
	Line, Column int
}

// String returns the position as file:line:column.
func (p Position) String() string { return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column) }

// Source returns the source position of a line and column of Code. It reports false for code that the bundler added.
func (b *Bundle) Source(line, column int) (Position, bool) { return b.sourceMap.find(line-1, column-1) }

// Entry returns the file name of the script itself, which the bundler lists after its imports.
func (b *Bundle) Entry() string {
	sources := b.sourceMap.sources
	if len(sources) == 0 {
		return "script"
	}
	return sources[len(sources)-1]
}

// Exports reports whether the script has an export, such as "default". The bundler ends the code with one statement
// that lists all exports.
func (b *Bundle) Exports(name string) bool {
	start := bytes.LastIndex(b.Code, []byte("\nexport {"))
	if start < 0 {
		return false
	}
	list, _, _ := bytes.Cut(b.Code[start:], []byte("}"))
	return bytes.Contains(list, []byte(" "+name+",")) || bytes.Contains(list, []byte(" "+name+"\n"))
}

// AuthPrefix begins the name of an artefact that is to authenticate. A script has no manifest that could tell, and is
// otherwise a transform.
const AuthPrefix = "auth/"
