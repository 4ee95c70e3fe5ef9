//go:build !slim

package bundler

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/trellismq/trellis/wasm/script/bundle"
)

// Sources are the files that the bundler has read for a script.
type Sources struct {
	mu   sync.Mutex
	sums map[string][sha256.Size]byte // by the path from the script's folder
}

// HasImports reports whether there are files besides the script.
func (s *Sources) HasImports() bool { return len(s.sums) > 1 }

// Sum returns a digest of all paths and texts. Unlike that of the bundle, it does not depend on the bundler.
func (s *Sources) Sum() [sha256.Size]byte {
	var list []byte
	for _, path := range slices.Sorted(maps.Keys(s.sums)) {
		list = fmt.Appendf(list, "%x  %q\n", s.sums[path], path)
	}
	return sha256.Sum256(list)
}

var codeFile = regexp.MustCompile(`(?i)\.([cm]?[jt]s|json)$`)

// load makes the bundler read code with readSource, and notes every file.
func (s *Sources) load(build api.PluginBuild) {
	s.sums = make(map[string][sha256.Size]byte)
	everyFile := api.OnLoadOptions{Filter: ".", Namespace: "file"}
	build.OnLoad(everyFile, func(args api.OnLoadArgs) (api.OnLoadResult, error) {
		source, err := readSource(args.Path)
		if err == nil {
			err = s.add(build.InitialOptions.AbsWorkingDir, args.Path, source)
		}
		if err != nil || !codeFile.MatchString(args.Path) {
			return api.OnLoadResult{}, err
		}
		contents := string(bundle.RequireLong(source))
		if strings.HasPrefix(contents, "#!") { // the bundler would put that line before the banner
			contents = "//" + contents[len("#!"):]
		}
		return api.OnLoadResult{Contents: &contents, Loader: loaderOf(args.Path)}, nil
	})
}

func (s *Sources) add(folder, path string, source []byte) error {
	relative, err := filepath.Rel(folder, path)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sums[filepath.ToSlash(relative)] = sha256.Sum256(source)
	return err
}
