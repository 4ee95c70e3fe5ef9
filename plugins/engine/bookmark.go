package engine

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
)

// Bookmark says how far another stream has been copied into this one. It becomes durable together with the copy that brings it, and stays
// when that has gone.
type Bookmark struct {
	Name     string // the front's, for what is copied
	Identity string // of the other stream: sequences begin anew with another one
	Seq      uint64 // there, of the last message copied; 0: none
}

// bookmarks are those of a stream, by name.
type bookmarks map[string]Bookmark

func (all bookmarks) set(b Bookmark) {
	if b.Seq == 0 {
		delete(all, b.Name)
		return
	}
	all[b.Name] = b
}

// passed reports whether the message that b comes with was copied before.
func (all bookmarks) passed(b *Bookmark) bool {
	at := all[b.Name]
	return at.Identity == b.Identity && at.Seq >= b.Seq
}

func (all bookmarks) names() []string { return slices.Sorted(maps.Keys(all)) }

// Bookmark returns the bookmark of a name once it is durable. Its sequence is 0 if there is none.
func (s *Stream) Bookmark(ctx context.Context, name string) (Bookmark, error) {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return Bookmark{}, s.stopped
	}
	b := s.bookmarks[name]
	s.submitLocked()
	w := s.awaitLocked(s.position)
	s.mu.Unlock()
	return b, s.await(ctx, w)
}

// KeepBookmarks forgets all bookmarks but those named. It does not wait for the store, and does nothing while the stream has stopped.
func (s *Stream) KeepBookmarks(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range s.bookmarks.names() {
		if s.stopped == nil && !slices.Contains(names, name) {
			s.bookmarkLocked(s.openLocked(), Bookmark{Name: name})
			s.submitLocked()
		}
	}
}

// bookmarkLocked moves a bookmark.
func (s *Stream) bookmarkLocked(st *step, b Bookmark) {
	s.bookmarks.set(b)
	if !slices.Contains(st.marked, b.Name) {
		st.marked = append(st.marked, b.Name)
	}
}

// noteBookmarks has a step tell the log of the index where some bookmarks are.
func (c *contents) noteBookmarks(st *step, names []string) {
	for _, name := range names {
		b := c.bookmarks[name]
		st.index = binary.AppendUvarint(append(st.index, deltaBookmark), b.Seq)
		for _, text := range [...]string{name, b.Identity} {
			st.index = append(binary.AppendUvarint(st.index, uint64(len(text))), text...)
		}
	}
}
