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

// misplacedStore is a store's files in the folder beside the link.
type misplacedStore struct {
	files []string
	to    string // the folder to which the store's path leads
}

// findMisplaced returns the files beside the link, or nil. The catalogue may be nil.
func (p *Planned) findMisplaced(c *Catalogue) *misplacedStore {
	var record storedir.Workdir
	if c != nil && c.path != "" {
		record, _ = storedir.ReadWorkdir(filepath.Dir(c.path)) // even a copied record may name the link
	}
	from := abspath.BesideLink(p.path(), record.Dir)
	if from == "" || !p.hasDataAt(from) {
		return nil
	}
	m := &misplacedStore{to: absolute(p.path())}
	names := append(slices.Clone(implicitFiles), storedir.Meta)
	if d, _ := p.local(); d.Name == sqliteDriver {
		name := filepath.Base(from)
		names = []string{name, name + "-wal", name + "-shm"}
		from = filepath.Dir(from)
		m.to = filepath.Dir(m.to)
	}
	for _, name := range names {
		if file := filepath.Join(from, name); exists(file) {
			m.files = append(m.files, file)
		}
	}
	return m
}

func (p *Planned) hasDataAt(path string) bool {
	if d, _ := p.local(); d.Name == sqliteDriver {
		return exists(path)
	}
	return implicitExists(path)
}

// checkNotMisplaced keeps a server from creating an empty store while its data is beside the link.
func (p *Planned) checkNotMisplaced(c *Catalogue) error {
	m := p.findMisplaced(c)
	if m == nil || p.hasDataAt(p.path()) {
		return nil
	}
	words := make([]string, len(m.files))
	for i, file := range m.files {
		words[i] = shellword.Quote(file)
	}
	return fmt.Errorf("store %q has no data %s, but there is a store in %s. "+
		"An earlier release has put it there if it was started through a link to this folder.\n"+
		"If it is another server's, give store %[1]q an absolute path. If it is this server's, move it:\n"+
		"  mkdir -p %[4]s && mv %[5]s %[4]s", p.Name, p.location(), m.folder(),
		shellword.Quote(m.to), strings.Join(words, " "))
}

func (m *misplacedStore) folder() string { return filepath.Dir(m.files[0]) }
