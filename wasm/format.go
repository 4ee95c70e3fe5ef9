package wasm

import (
	"bytes"
	"fmt"

	"github.com/trellismq/trellis/sdk/textfile"
)

const (
	magic           = "\x00asm"
	preamble        = magic + "\x01\x00\x00\x00"
	exportSectionID = 7
)

// checkFormat refuses a file that is no complete WebAssembly module, or that was not built as a guest. It reads only
// the outline of the sections, so a configuration check can afford it.
func checkFormat(module []byte) error {
	switch {
	case len(module) == 0:
		return fmt.Errorf("%w: it is empty, not a WebAssembly module", ErrGuest)
	case !bytes.HasPrefix(module, []byte(magic)) && isWebPage(module):
		return fmt.Errorf("%w: it is a web page, not a WebAssembly module: download the raw file", ErrGuest)
	case !bytes.HasPrefix(module, []byte(magic)):
		return fmt.Errorf("%w: it is not a WebAssembly module", ErrGuest)
	case len(module) < preambleSize:
		return fmt.Errorf("%w: it is truncated", ErrGuest)
	case !bytes.HasPrefix(module, []byte(preamble)):
		return fmt.Errorf("%w: it is not a WebAssembly module of version 1: a component is not supported", ErrGuest)
	}
	var exports []byte
	for rest := module[preambleSize:]; len(rest) > 0; {
		s, next, ok := nextSection(rest)
		if !ok {
			return fmt.Errorf("%w: the module is truncated", ErrGuest)
		}
		if rest[0] == exportSectionID {
			exports = s.content
		}
		rest = next
	}
	// Built in another mode, a Go module starts its runtime only in main, and every call of an export traps.
	isGo := bytes.Contains(customSection(module, "producers"), []byte("Go cmd/compile"))
	if isGo && !bytes.Contains(exports, []byte(exportInitialize)) {
		return fmt.Errorf("%w: it was built as a command: use GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared",
			ErrGuest)
	}
	return nil
}

func isWebPage(content []byte) bool {
	text, err := textfile.Decode(content)
	return err == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte("<"))
}
