package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
)

// The IDs of the two WASM sections that have an entry for each function.
const (
	functionSection = 3
	codeSection     = 10
)

const wasmPreambleSize = 8

type wasmSection struct {
	id      byte
	content []byte
}

// writeGrownModule writes the stamp module, grown to size bytes.
func writeGrownModule(path string, size int) error {
	small, err := os.ReadFile(stampModule)
	if err != nil {
		return err
	}
	module, err := growModule(small, size)
	if err != nil {
		return err
	}
	return os.WriteFile(path, module, 0o600)
}

// growModule appends copies of a module's functions until it has at least size bytes. Nothing calls the copies, but
// they are compiled, which padding would not be.
func growModule(module []byte, size int) ([]byte, error) {
	sections, err := wasmSections(module)
	if err != nil {
		return nil, err
	}
	copies := 1
	for _, s := range sections {
		if s.id == codeSection {
			copies += size / len(s.content)
		}
	}
	grown := bytes.Clone(module[:wasmPreambleSize])
	for _, s := range sections {
		if s.id == functionSection || s.id == codeSection {
			count, width := binary.Uvarint(s.content)
			entries := bytes.Repeat(s.content[width:], copies)
			s.content = append(binary.AppendUvarint(nil, count*uint64(copies)), entries...)
		}
		grown = binary.AppendUvarint(append(grown, s.id), uint64(len(s.content)))
		grown = append(grown, s.content...)
	}
	return grown, nil
}

func wasmSections(module []byte) (sections []wasmSection, err error) {
	for rest := module[min(wasmPreambleSize, len(module)):]; len(rest) > 0; {
		length, width := binary.Uvarint(rest[1:])
		if width <= 0 || length == 0 || length > uint64(len(rest)-1-width) {
			return nil, errors.New("the module has a malformed section")
		}
		sections = append(sections, wasmSection{rest[0], rest[1+width:][:length]})
		rest = rest[1+width:][length:]
	}
	if sections == nil {
		return nil, errors.New("the module is empty")
	}
	return sections, nil
}
