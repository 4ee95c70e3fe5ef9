package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store"
)

// copyCheck compares the copy that put-back is given with what the store should have.
type copyCheck struct {
	set         *storeSet
	name        string      // of the store
	present     messageLogs // nil if the store cannot be opened
	out         io.Writer
	acceptsLoss bool
}

// run prints what the copy lacks and what is not taken from it. It fails if the copy must not be used.
func (c copyCheck) run(ctx context.Context, incoming *store.Store) error {
	offered, err := messageLogsOf(ctx, incoming)
	if err != nil {
		return err
	}
	awaited := c.awaited()
	gaps, certain := c.gaps(awaited, offered)
	ignored := c.ignored(awaited, offered)
	for _, line := range slices.Sorted(slices.Values(slices.Concat(gaps, ignored))) {
		fmt.Fprintln(c.out, line)
	}
	switch {
	case certain && !c.acceptsLoss:
		return errors.New("the copy is old or of another store, so the store stays as it was. If there is no better " +
			"one, use --yes: what no other server has is then lost, and a later copy cannot add it")
	case len(ignored) > 0 && len(ignored) == len(offered):
		return errors.New("no stream waits for this copy, so its messages were not taken")
	}
	return nil
}

// awaited returns the streams that the copy should bring back.
func (c copyCheck) awaited() streamSet {
	awaited := c.set.setAside(c.name)
	if c.present != nil {
		return awaited
	}
	for _, log := range c.set.catalogue.In(c.name) {
		if id := store.StreamOfLog(log); log == id.MessageLog() {
			awaited[id] = true
		}
	}
	return awaited
}

// gaps describes the awaited streams that the copy lacks, or has below their high-water marks. It also reports
// whether a gap is certain: an intact replica may have its last messages only in its Raft log.
func (c copyCheck) gaps(awaited streamSet, offered messageLogs) (lines []string, certain bool) {
	marks, labels := c.set.marks(), c.set.labels()
	for id := range awaited {
		title := cmp.Or(labels[id.MessageLog()], offered.title(id))
		log, found := offered[id]
		if mark := marks.Get(id).Last; log.Last < mark {
			lines = append(lines, "the copy "+log.describeGap(mark, title))
			certain = certain || !log.replicated
		} else if !found {
			lines = append(lines, "the copy lacks "+title)
			certain = true
		}
	}
	return lines, certain
}

// ignored describes the streams of the copy that have gone on without it.
func (c copyCheck) ignored(awaited streamSet, offered messageLogs) (lines []string) {
	for id, log := range offered {
		present, found := c.present[id]
		if found && !awaited[id] && present.Last >= log.Last {
			lines = append(lines, "not taken: "+offered.title(id)+", whose stream has gone on without the copy")
		}
	}
	return lines
}
