package store

import (
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
)

// Keys returns all keys of the plan's stores, including the previous ones.
func (p *Plan) Keys() (keys [][]byte) {
	for _, s := range p.Stores {
		keys = append(keys, keysOf(s.Master)...)
		keys = append(keys, keysOf(s.fallback)...)
	}
	if p.implicit != nil {
		keys = append(keys, keysOf(p.implicit.Master)...)
	}
	return keys
}

// KeysInFile returns the keys that a file stands for as a key_file.
func KeysInFile(path string) ([][]byte, error) {
	var m seal.Master
	if err := readKeyFile(&m, path); err != nil {
		return nil, err
	}
	if len(m.Key) == 0 {
		return nil, fmt.Errorf("%s has no key", path)
	}
	return keysOf(&m), nil
}

// keysOf takes nil.
func keysOf(m *seal.Master) [][]byte {
	if m == nil {
		return nil
	}
	return append([][]byte{m.Key}, m.Previous...)
}
