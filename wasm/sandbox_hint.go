package wasm

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/snippet"
)

// sandboxHint returns what to append to a guest's text if that reports an error of the sandbox, or else "". The texts
// are those of Go for wasip1. They are all that the host sees, because Go refuses a connection without a host call.
func (i *instance) sandboxHint(text string) string {
	if text == "" || i.program.script != nil {
		return ""
	}
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case i.hostState.files == nil && (has("Not implemented on wasip1") || has("Bad file number")):
		return ` (a module needs the grant "files" to use files: add ` +
			snippet.TOML.Format(snippet.Block("grants", snippet.Set("files", "FOLDER"))) + ")"
	case has("Connection refused") || has("Connection reset by peer"):
		return " (a module has no network, and no grant gives it one: run the driver as a process)"
	}
	return ""
}

// withSandboxHint adds the hint to an error that the guest has reported, which may be nil.
func (i *instance) withSandboxHint(err error) error {
	if err == nil {
		return nil
	}
	if hint := i.sandboxHint(err.Error()); hint != "" {
		return fmt.Errorf("%w%s", err, hint)
	}
	return err
}
