package wasm

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/trellismq/trellis/sdk/artefact"
)

// ManifestSection is the name of the custom section that holds a module's manifest.
const ManifestSection = "trellis.manifest"

// manifestIn reads the manifest embedded in a module. It returns artefact.ErrNoManifest if there is none.
func manifestIn(module []byte) (m artefact.Manifest, err error) {
	text := customSection(module, ManifestSection)
	if text == nil {
		return m, artefact.ErrNoManifest
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return m, fmt.Errorf("section %s: %w", ManifestSection, err)
	}
	return m, nil
}

// WithManifest returns a module with m embedded, replacing any existing manifest.
func WithManifest(module []byte, m artefact.Manifest) ([]byte, error) {
	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if len(module) < preambleSize {
		return nil, fmt.Errorf("%w: it is truncated", ErrGuest)
	}
	out := bytes.Clone(module[:preambleSize])
	for rest := module[preambleSize:]; len(rest) > 0; {
		s, next, ok := nextSection(rest)
		if !ok {
			return nil, fmt.Errorf("%w: a section is truncated", ErrGuest)
		}
		if s.name != ManifestSection {
			out = append(out, rest[:len(rest)-len(next)]...)
		}
		rest = next
	}
	content := binary.AppendUvarint(nil, uint64(len(ManifestSection)))
	content = append(append(content, ManifestSection...), text...)
	out = binary.AppendUvarint(append(out, 0), uint64(len(content)))
	return append(out, content...), nil
}

// preambleSize is the length of a module's magic number and version.
const preambleSize = 8

// customSection returns the content of a custom section, nil when there is none.
func customSection(module []byte, name string) []byte {
	if len(module) < preambleSize {
		return nil
	}
	for rest := module[preambleSize:]; len(rest) > 0; {
		s, next, ok := nextSection(rest)
		if !ok {
			return nil
		}
		if s.name == name {
			return s.content
		}
		rest = next
	}
	return nil
}

// section is a section of a module. Only custom ones have a name.
type section struct {
	name    string
	content []byte
}

// nextSection takes the first section off b.
func nextSection(b []byte) (s section, rest []byte, ok bool) {
	id := b[0]
	content, rest, ok := prefixed(b[1:])
	if !ok || id != 0 {
		return section{content: content}, rest, ok
	}
	name, content, ok := prefixed(content)
	return section{string(name), content}, rest, ok
}

// prefixed splits a length-prefixed value off b.
func prefixed(b []byte) (value, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n : n+int(size)], b[n+int(size):], true
}
