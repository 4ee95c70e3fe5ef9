package schema

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/textfile"
)

// Limits on a schema together with the files that it refers to.
const (
	maxBytes = 1 << 20
	maxFiles = 256
)

// source is a schema as the settings describe it. It records the files that are read for it.
type source struct {
	path    string            // empty for an inline schema
	text    string            // of the schema; see load
	files   map[string]string // given in the settings
	message string

	assertFormats, rejectUnknown bool

	lease *budget.Lease // pays for the compiled schema; may be nil

	used  map[string]string // the files that the schema refers to
	bytes int
}

func (s *source) isProtobuf() bool {
	return s.message != "" || strings.EqualFold(filepath.Ext(s.path), ".proto")
}

// load reads the schema's own text.
func (s *source) load() (err error) {
	s.used = map[string]string{}
	if s.path != "" {
		s.text, err = readFile(s.path)
		if err != nil {
			return err
		}
	}
	s.text, err = s.accept(s.text)
	return err
}

// open returns a file that the schema refers to by a URL or a path with slashes.
func (s *source) open(name string) (string, error) {
	if text, ok := s.used[name]; ok {
		return text, nil
	}
	if len(s.used) == maxFiles {
		return "", fmt.Errorf("the schema refers to more than %d files", maxFiles)
	}
	text, err := s.find(name)
	if err == nil {
		text, err = s.accept(text)
	}
	if err == nil {
		s.used[name] = text
	}
	return text, err
}

func (s *source) find(name string) (string, error) {
	text, given := s.files[name]
	switch {
	case given:
		return text, nil
	case strings.Contains(name, "://"):
		return "", errors.New("schemas are never fetched from the network; refer to a local copy")
	case s.path == "":
		return "", fmt.Errorf("%w: an inline schema can refer only to the setting files", fs.ErrNotExist)
	case filepath.IsAbs(filepath.FromSlash(name)):
		return readFile(filepath.FromSlash(name))
	}
	folder := filepath.Dir(s.path)
	text, err := readFile(filepath.Join(folder, name))
	if errors.Is(err, fs.ErrNotExist) && s.isProtobuf() {
		return readAbove(folder, name, err)
	}
	return text, err
}

// readAbove looks for a Protobuf import in the folders above the schema's, because imports are relative to the root of
// a tree of schemas. It returns missing if there is none.
func readAbove(folder, name string, missing error) (string, error) {
	folder, err := abspath.Of(folder)
	for err == nil && folder != filepath.Dir(folder) {
		folder = filepath.Dir(folder)
		if text, err := readFile(filepath.Join(folder, name)); !errors.Is(err, fs.ErrNotExist) {
			return text, err
		}
	}
	return "", missing
}

func readFile(path string) (string, error) {
	raw, err := textfile.ReadRaw(path, maxBytes)
	return string(raw), err
}

// accept counts a text towards the limit, and returns it as UTF-8 with LF line ends.
func (s *source) accept(raw string) (string, error) {
	s.bytes += len(raw)
	if s.bytes > maxBytes {
		return "", fmt.Errorf("the schema and its files are larger than %d MiB", maxBytes>>20)
	}
	text, err := textfile.Decode([]byte(raw))
	return strings.ReplaceAll(string(text), "\r\n", "\n"), err
}

// Inline returns settings that need no files: "schema" and "files" take the place of "file", whose path is relative to
// dir. It compiles the schema in order to find the files that it refers to. Settings without "file" are returned as
// they are.
func (Driver) Inline(settings map[string]any, dir string) (map[string]any, error) {
	var s source
	hasSchema := false
	inlined := maps.Clone(settings)
	for key, value := range settings {
		switch strings.ToLower(key) {
		case fileKey:
			s.path, _ = value.(string)
		case messageKey:
			s.message, _ = value.(string)
		case filesKey:
			s.files = texts(value)
		case schemaKey:
			hasSchema = true
			continue
		default:
			continue
		}
		delete(inlined, key)
	}
	switch {
	case s.path == "":
		return settings, nil
	case hasSchema:
		return nil, errFileOrSchema
	case !filepath.IsAbs(s.path):
		s.path = filepath.Join(dir, s.path)
	}
	if _, err := compile(&s); err != nil {
		return nil, err
	}
	inlined[schemaKey] = s.text
	if s.message != "" {
		inlined[messageKey] = s.message
	}
	files := map[string]any{}
	for name, text := range s.used {
		files[name] = text
	}
	if len(files) > 0 {
		inlined[filesKey] = files
	}
	return inlined, nil
}

// texts returns the strings of a decoded JSON object.
func texts(value any) map[string]string {
	members, _ := value.(map[string]any)
	found := map[string]string{}
	for name, member := range members {
		found[name], _ = member.(string)
	}
	return found
}
