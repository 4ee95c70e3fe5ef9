package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// knownVersion matches the Go versions for which the edits were written.
var knownVersion = regexp.MustCompile(`^go1\.26\b`)

// edit replaces each match of a pattern in a file of Go's source. $0 is the match.
type edit struct {
	file, pattern, replacement string
	matches                    int
}

var edits = []edit{
	// The keys of hashes and the address of the heap.
	{"runtime/rand.go", `globalRand\.state\.Init\(`, "clear(seed[:]); $0", 1},
	// Each thread has its own generator, and a goroutine runs on any thread.
	{"runtime/rand.go", `func rand\(\).*\{`, "$0 if true { return replayRand() };", 1},
	{"runtime/rand.go", `(\.cheaprand = )rand`, "${1}bootstrapRand", 1},
	{"runtime/select.go", `cheaprandn\(`, "randn(", 1},
	{"runtime/time.go", `cheaprand\(`, "rand32(", 1},
	// Caches of type assertions grow at random. That moves later objects, and so reorders maps with pointers as keys.
	{"runtime/iface.go", `cheaprand\(`, "rand32(", 4},
	{"crypto/internal/sysrand/rand.go", `func Read\((\w+).*\{`, "$0 if true { replayRead($1); return };", 1},
	// A goroutine keeps its processor, however long it computes or stays in a system call.
	{"runtime/proc.go", `func retake\(.*\{`, "$0 if true { return 0 };", 1},
	// The look at the global run queue depends on how often the runtime's own goroutines have run.
	{"runtime/proc.go", `\w+\.schedtick%61`, "false && $0", 1},
	// A mutex becomes fair after some real time.
	{"internal/sync/mutex.go", `(starvationThresholdNs = )\w+`, "${1}1 << 62", 1},
}

var addedFiles = map[string]string{
	"runtime/replay.go": `package runtime

var replayOutside, replayInBubble uint64 = 0, 1 << 63

// replayRand is SplitMix64. The goroutines of bubbles have their own sequence.
//
//go:nosplit
func replayRand() uint64 {
	state := &replayOutside
	if getg().bubble != nil {
		state = &replayInBubble
	}
	*state += 0x9e3779b97f4a7c15
	x := (*state ^ *state>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
`,
	"crypto/internal/sysrand/replay.go": `package sysrand

import "math/rand/v2"

func replayRead(b []byte) {
	for i := range b {
		b[i] = byte(rand.Uint64())
	}
}
`,
}

// toolchain is what go env says of the installed Go.
type toolchain struct{ GOVERSION, GOROOT, GOMODCACHE string }

func installedToolchain() (toolchain, error) {
	var t toolchain
	out, err := exec.Command("go", "env", "-json", "GOVERSION", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return t, fmt.Errorf("go env: %w", err)
	}
	err = json.Unmarshal(out, &t)
	return t, err
}

// checkSupported says why this toolchain cannot have the overlay.
func (t toolchain) checkSupported() error {
	switch {
	case !knownVersion.MatchString(t.GOVERSION):
		return fmt.Errorf("there is no overlay for %s", t.GOVERSION)
	case strings.HasPrefix(t.GOROOT, t.GOMODCACHE+string(filepath.Separator)):
		return fmt.Errorf("%s is in the module cache, where the go command allows no overlay", t.GOVERSION)
	}
	return nil
}

// writeOverlay writes the changed files into a folder, and returns the value for the flag -overlay.
func (t toolchain) writeOverlay(folder string) (string, error) {
	source := filepath.Join(t.GOROOT, "src")
	files, err := applyEdits(source, edits)
	if err != nil {
		return "", fmt.Errorf("the overlay does not fit %s: %w", t.GOVERSION, err)
	}
	maps.Copy(files, addedFiles)
	replaced := make(map[string]string)
	for name, text := range files {
		path := filepath.Join(folder, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return "", err
		}
		replaced[filepath.Join(source, name)] = path
	}
	index, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		return "", err
	}
	path := filepath.Join(folder, "overlay.json")
	return path, os.WriteFile(path, index, 0o600)
}

// applyEdits returns the new texts of files below a folder, by their names.
func applyEdits(source string, edits []edit) (map[string]string, error) {
	files := make(map[string]string)
	for _, e := range edits {
		if files[e.file] == "" {
			text, err := os.ReadFile(filepath.Join(source, e.file))
			if err != nil {
				return nil, err
			}
			files[e.file] = string(text)
		}
		pattern := regexp.MustCompile(e.pattern)
		if found := len(pattern.FindAllStringIndex(files[e.file], -1)); found != e.matches {
			return nil, fmt.Errorf("%s has %d matches of %s, want %d", e.file, found, e.pattern, e.matches)
		}
		files[e.file] = pattern.ReplaceAllString(files[e.file], e.replacement)
	}
	return files, nil
}
