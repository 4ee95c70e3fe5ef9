package store

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
)

// Format 1 stores may be sealed with a key that was derived differently from the same configuration: a variable in TOML
// was parsed and could be truncated, and a key file's byte-order mark was part of the key. Those variants count as
// previous keys, so such a store opens and is rewrapped with the intended key.

// addParsedKeys adds, as previous keys, the parsed value of every environment variable that the named options of a
// block take literally.
func addParsedKeys(m *seal.Master, block *option.Settings, names ...string) {
	if block == nil {
		return
	}
	for _, field := range block.Written().Fields {
		if o := block.Table().Lookup(field.Key); o == nil || !slices.Contains(names, o.Name) {
			continue
		}
		for _, v := range append([]*option.Value{field.Value}, field.Value.List...) {
			if v.Variable == nil || v.Variable.Parsed == nil {
				continue
			}
			if parsed := v.Variable.Parsed.Text; parsed != "" && parsed != v.Text {
				m.Previous = append(m.Previous, []byte(parsed))
			}
		}
	}
}

// readKeyFile sets the key to the text of a file, and adds the file's raw bytes as a previous key if they differ.
func readKeyFile(m *seal.Master, path string) error {
	raw, err := textfile.ReadRaw(path, textfile.MaxSize)
	if err != nil {
		return fmt.Errorf("cannot read the key: %w", err)
	}
	text, err := textfile.DecodeWithNUL(raw)
	if errors.Is(err, textfile.ErrNoMark) {
		// Releases up to 0.12 sealed with the text of such a file, so its bytes would be another key.
		return fmt.Errorf("cannot read the key in %s: %w", path, err)
	}
	if err != nil { // the key is binary
		text = raw
	}
	m.Key = bytes.TrimSpace(text)
	if earlier := bytes.TrimSpace(raw); !bytes.Equal(earlier, m.Key) {
		m.Previous = append(m.Previous, earlier)
	}
	return nil
}
