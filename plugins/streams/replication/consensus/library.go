package consensus

import (
	"fmt"
	"runtime/debug"
	"sync"
)

// This package relies on behaviour that the library does not promise; library_test.go pins it for this version.
const (
	libraryPath    = "github.com/hashicorp/raft"
	libraryVersion = "v1.7.3"
)

// CheckLibrary fails if the program links another version of the Raft library, as one that embeds the server may.
func CheckLibrary() error { return libraryError() }

var libraryError = sync.OnceValue(func() error {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return nil
	}
	return checkModules(info.Deps)
})

// checkModules accepts a list without the library, since some build systems record no modules. A replacement by a
// directory has no version, and counts as the one that it replaces.
func checkModules(modules []*debug.Module) error {
	for _, m := range modules {
		if m.Path != libraryPath {
			continue
		}
		version := m.Version
		if r := m.Replace; r != nil && r.Version != "" && r.Version != "(devel)" {
			version = r.Version
		}
		if version != libraryVersion {
			return fmt.Errorf("replication needs %[1]s %[2]s, and this program links %[3]s: "+
				"add `replace %[1]s => %[1]s %[2]s` to its go.mod", libraryPath, libraryVersion, version)
		}
	}
	return nil
}
