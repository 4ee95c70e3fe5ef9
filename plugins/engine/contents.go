package engine

import "github.com/trellismq/trellis/sdk/storage"

func newContents(id identity) contents {
	return contents{state: State{First: 1}, index: newIndex(), ids: newIDs(id), deadlines: newDeadlines(), bookmarks: make(bookmarks)}
}

// add takes a record into the index and the state. It returns the number of its subject and the
// sequence of the message before it with the same one, 0 if there is none.
func (c *contents) add(r *storage.Record, size uint32) (number uint32, previous uint64) {
	number, previous = c.index.add(r.Seq, r.Subject, size)
	c.count(r.Seq, size)
	c.state.LastTime = r.Time
	c.state.Subjects = uint64(c.index.subjects.count)
	c.checkpoints.behind += int(size &^ headerBit)
	return number, previous
}

// enter is add for what a checkpoint tells of a message.
func (c *contents) enter(seq uint64, number, size uint32) {
	c.index.enter(seq, number, size)
	c.count(seq, size)
}

// count takes a message into the state that is behind all others.
func (c *contents) count(seq uint64, size uint32) {
	if c.state.Messages == 0 {
		c.state.First = seq
	}
	c.state.Messages++
	c.state.Bytes += uint64(c.settings.accounted(size))
	c.state.Last = seq
}

// remove takes a message out of them.
func (c *contents) remove(seq uint64) bool {
	m, ok := c.index.remove(seq)
	if !ok {
		return false
	}
	if c.deadlines.never.Len() > 0 {
		c.deadlines.never.Delete(seq)
	}
	c.state.Messages--
	c.state.Bytes -= uint64(c.settings.accounted(m.size))
	c.state.Subjects = uint64(c.index.subjects.count)
	switch {
	case c.state.Messages == 0:
		c.state.First = c.state.Last + 1
	case seq == c.state.First:
		c.state.First = c.index.next(seq+1, nil)
	}
	return true
}

// noteLast has a step tell of the last message what its record does not, or would not because it has gone.
func (c *contents) noteLast(st *step) {
	if c.noted == c.state.Last {
		return
	}
	if _, there := c.index.get(c.state.Last); !there || len(c.lastID) > 0 {
		st.noteLast(c.state.Last, c.state.LastTime, c.lastID)
		c.noted = c.state.Last
	}
}

// replay takes what the log of the index says. All messages are there already.
func (c *contents) replay(d *delta) {
	switch d.kind {
	case deltaID:
		c.ids.renew(d.hash, d.seq, d.at)
	case deltaForget:
		c.ids.forget(d.at)
	case deltaDeadline:
		if _, ok := c.index.get(d.seq); ok {
			c.deadlines.due.Set(deadline{d.at, d.seq})
		}
	case deltaNever:
		if _, ok := c.index.get(d.seq); ok {
			c.deadlines.never.Insert(d.seq)
		}
	case deltaBookmark:
		c.bookmarks.set(Bookmark{Name: string(d.name), Identity: string(d.id), Seq: d.seq})
	case deltaLast:
		if d.seq >= c.state.Last {
			c.state.Last, c.state.LastTime = d.seq, d.at
			c.lastID = append(c.lastID[:0], d.id...)
			c.noted = d.seq
		}
	}
}
