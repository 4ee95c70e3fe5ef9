package gotool

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// stamp records what a program was built from.
type stamp struct {
	Settings string
	Sources  []string // paths of files and folders
	Digest   string   // of the sources, from before the build
}

// compileOnce calls compile, unless a test has done so from the same sources and with the same settings. Even for a
// program that is up to date, go build takes seconds. The caller holds the program's lock.
func compileOnce(path string, listSources func() ([]string, error), compile func() error) error {
	settings, err := buildSettings()
	if err != nil {
		return err
	}
	stampPath := path + ".stamp"
	if _, err := os.Stat(path); err == nil && isCurrent(stampPath, settings) {
		return nil
	}
	if err := os.WriteFile(stampPath, nil, 0o644); err != nil {
		return err
	}
	sources, err := listSources()
	if err != nil {
		return err
	}
	text, err := json.Marshal(stamp{Settings: settings, Sources: sources, Digest: digest(sources)})
	if err != nil {
		return err
	}
	if err := compile(); err != nil {
		return err
	}
	return os.WriteFile(stampPath, text, 0o644)
}

func isCurrent(stampPath, settings string) bool {
	var found stamp
	text, err := os.ReadFile(stampPath)
	if err != nil || json.Unmarshal(text, &found) != nil {
		return false
	}
	return found.Settings == settings && found.Digest == digest(found.Sources)
}

// digest covers the size and time of each path. go test records the same, and so discards a cached result when the
// digest changes. A folder's time shows a new file; reading the folder would also record its tests and pages.
func digest(paths []string) string {
	sum := sha256.New()
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil { // otherwise the file is gone
			fmt.Fprintln(sum, path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// buildSettings returns a digest of the go command's settings, whether from the environment or from its own file.
func buildSettings() (string, error) {
	out, err := exec.Command("go", "env", "-changed").Output()
	if err != nil {
		return "", fmt.Errorf("reading the settings of the go command: %w", err)
	}
	return fmt.Sprintf("%s %x", runtime.Version(), sha256.Sum256(out)), nil
}

// listedFields are the fields of listedPackage.
const listedFields = "Dir,Module,GoFiles,CgoFiles,SFiles,IgnoredGoFiles,EmbedFiles"

// listedPackage is what go list says of a package.
type listedPackage struct {
	Dir    string
	Module struct{ Main bool }

	GoFiles, CgoFiles, SFiles, IgnoredGoFiles, EmbedFiles []string
}

// sourcePaths returns the module's own files and folders in the output of go list. go.mod stands for other modules.
func sourcePaths(root string, packages []byte) ([]string, error) {
	paths := []string{filepath.Join(root, "go.mod"), filepath.Join(root, "go.sum")}
	for decoder := json.NewDecoder(bytes.NewReader(packages)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("reading the list of packages: %w", err)
		}
		if !p.Module.Main {
			continue
		}
		paths = append(paths, p.Dir)
		for _, name := range slices.Concat(p.GoFiles, p.CgoFiles, p.SFiles, p.IgnoredGoFiles, p.EmbedFiles) {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			for ; name != "."; name = filepath.Dir(name) {
				paths = append(paths, filepath.Join(p.Dir, name))
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}
