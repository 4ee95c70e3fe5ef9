package jetstream

import (
	"reflect"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// copying is all that a stream copies from others: as the mirror of one, or from any number of sources.
type copying struct {
	stream *stream

	mu      sync.Mutex
	copiers []*copier
	resumed bool // the stream comes from a store or a backup, and follow was not called yet
}

// follow has exactly those origins copied that a configuration names. What is copied already goes on.
func (g *copying) follow(c *api.StreamConfig) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	var next []*copier
	for _, origin := range c.Origins() {
		at := slices.IndexFunc(g.copiers, func(c *copier) bool { return reflect.DeepEqual(c.origin, origin) })
		if at >= 0 {
			next = append(next, g.copiers[at])
			g.copiers = slices.Delete(g.copiers, at, at+1)
			continue
		}
		copier, err := startCopier(g.stream, origin, origin == c.Mirror)
		if err != nil {
			g.copiers = append(g.copiers, next...)
			return err
		}
		next = append(next, copier)
	}
	for _, c := range g.copiers {
		c.remove(next)
	}
	g.copiers, g.resumed = next, false
	var bookmarks []string
	for _, c := range next {
		bookmarks = append(bookmarks, c.bookmark)
	}
	g.stream.engine.KeepBookmarks(bookmarks)
	return nil
}

// end ends the copying because the stream is deleted.
func (g *copying) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.copiers {
		c.remove(nil)
	}
	g.copiers = nil
}

// close ends the copying. What came is stored.
func (g *copying) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.copiers {
		c.close()
	}
	g.copiers = nil
}

// describe tells how far the copying is.
func (g *copying) describe(info *api.StreamInfo) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.copiers {
		if c.mirror {
			info.Mirror = c.info()
		} else {
			info.Sources = append(info.Sources, c.info())
		}
	}
}
