package server

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// MainReplaying is Main with a program that replays its command log into a second engine when it stops, and fails the test if that has another
// state (see test/enginetest). Benchmarks get the program as it is shipped.
func MainReplaying(m *testing.M) int {
	flag.Parse()
	built.replaying = flag.Lookup("test.bench").Value.String() == ""
	return Main(m)
}

// replayEdits turn the engine of the daemon into that of test/enginetest. Only the compiler sees them, so the daemon needs no hook.
var replayEdits = map[string]string{
	"import (":         `import ("github.com/trellismq/trellis/test/enginetest"`,
	"*engine.Engine":   "*enginetest.Engine",
	"engine.Open(":     "enginetest.Open(",
	"Engine: s.engine": "Engine: s.engine.Engine",
}

// replayOverlay writes what the flag -overlay of go needs for replayEdits into a folder, and returns the value of the flag.
func replayOverlay(dir string) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	source := filepath.Join(root, "cmd", "daemon", "jetstream.go")
	original, err := os.ReadFile(source)
	if err != nil {
		return "", err
	}
	text := string(original)
	for from, to := range replayEdits {
		if strings.Count(text, from) != 1 {
			return "", fmt.Errorf("%s does not have %q exactly once", source, from)
		}
		text = strings.Replace(text, from, to, 1)
	}
	edited, overlay := filepath.Join(dir, "jetstream.go"), filepath.Join(dir, "overlay.json")
	index, err := json.Marshal(map[string]any{"Replace": map[string]string{source: edited}})
	return overlay, errors.Join(err, os.WriteFile(edited, []byte(text), 0o600), os.WriteFile(overlay, index, 0o600))
}
