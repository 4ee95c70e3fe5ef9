package store

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/storedir"
)

// This file finds the stores that a release before 0.11 has put beside the link to its working directory.

// besideLink returns the place of one of the store's paths beside the link, or "". The catalogue may be nil.
func besideLink(path string, c *Catalogue) string {
	var record storedir.Workdir
	if c != nil && c.path != "" {
		record, _ = storedir.ReadWorkdir(filepath.Dir(c.path)) // even a copied record may name the link
	}
	return abspath.BesideLink(path, record.Dir)
}

func (p *Planned) hasDataAt(path string) bool {
	if d, _ := p.local(); d.Name == sqliteDriver {
		return exists(path)
	}
	return implicitExists(path)
}

// checkNotMisplaced keeps a server from creating an empty store while its data is beside the link.
func (p *Planned) checkNotMisplaced(c *Catalogue) error {
	var places, commands []string
	for _, path := range p.Paths() {
		from := besideLink(path, c)
		if command := p.moveFromLink(from, path); command != "" {
			places = append(places, from)
			commands = append(commands, command)
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return fmt.Errorf("store %q lacks its data, but there is some in %s\n"+
		"  An earlier release has put it there if it was started through a link to this folder.\n"+
		"  If it is another server's, give store %[1]q absolute paths. If it is this server's, move it:\n"+
		"  %[3]s", p.Name, strings.Join(places, " and "), strings.Join(commands, " && "))
}

// moveFromLink returns the command that moves the data of a path from beside the link, or "" if none is misplaced.
func (p *Planned) moveFromLink(from, path string) string {
	to := absolute(path)
	d, _ := p.local()
	switch {
	case from == "":
		return ""
	case path != p.path(): // such as the folder of a tiered store's objects
		if !exists(from) || exists(path) || d.Name == p.Driver.Describe().Name {
			return ""
		}
		return mvCommand(filepath.Dir(from), filepath.Dir(to), filepath.Base(from))
	case !p.hasDataAt(from) || p.hasDataAt(path):
		return ""
	case d.Name == sqliteDriver:
		name := filepath.Base(from)
		return mvCommand(filepath.Dir(from), filepath.Dir(to), name, name+"-wal", name+"-shm")
	}
	return mvCommand(from, to, append(slices.Clone(implicitFiles), storedir.Meta)...)
}

// mvCommand returns the command that moves those of some files that exist to another folder.
func mvCommand(from, to string, names ...string) string {
	var files []string
	for _, name := range names {
		if file := filepath.Join(from, name); exists(file) {
			files = append(files, shellword.Quote(file))
		}
	}
	return fmt.Sprintf("mkdir -p %s && mv %s %[1]s", shellword.Quote(to), strings.Join(files, " "))
}

// adviceOnLink returns a line for a store that lacks data and whose path begins with "..", or "".
func (p *Planned) adviceOnLink(c *Catalogue) string {
	if !strings.HasPrefix(filepath.ToSlash(filepath.Clean(p.path())), "../") {
		return ""
	}
	if from := besideLink(p.path(), c); from != "" && p.hasDataAt(from) {
		return fmt.Sprintf("There is also a store in %s, where an earlier release has put it if it was started "+
			"through a link to this folder. If that has the data, name it with an absolute path.", from)
	}
	return "If an earlier release was started through a link to this folder, the data is beside that link. " +
		"Start the server from a shell in the link, and it prints the command that moves the data."
}
