package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
)

// A storage writes the members of the block that has streams kept in the directory.
type storage func(p program, dir string) string

// storages are what Trellis can keep streams in instead of its own files, by the names that the flag -store has for them.
var storages = map[string]storage{
	"process": func(p program, dir string) string {
		return fmt.Sprintf("process: %q, args: [plugin, serve, storage/file], config: { dir: %q }", p.path, filepath.Join(dir, "streams"))
	},
	"sqlite": func(_ program, dir string) string {
		return fmt.Sprintf("driver: sqlite, file: %q", filepath.Join(dir, "streams.db"))
	},
}

// storageNames lists them.
func storageNames() []string { return slices.Sorted(maps.Keys(storages)) }

// beside returns the program with its own files, and the same one with another storage.
func (p program) beside(storage string) []program {
	other := p
	other.storage = storage
	return []program{p, other}
}
