package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/cmd/commands/internal/backupstream"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file keeps a restore from giving two streams the same subject, whose messages both would store.

// restoredSubjects describes the streams of a backup.
type restoredSubjects struct {
	titles    map[string]bool
	ids       streamSet
	byAccount map[string]*subjectindex.Index[*serverbackup.Stream]
}

func subjectsOf(parts []restoredPart) (*restoredSubjects, error) {
	restored := &restoredSubjects{
		titles: make(map[string]bool), ids: make(streamSet),
		byAccount: make(map[string]*subjectindex.Index[*serverbackup.Stream]),
	}
	for _, part := range parts {
		for _, stream := range part.Streams {
			config, err := backupstream.ConfigOf(&stream)
			if err != nil {
				return nil, err
			}
			if restored.byAccount[stream.Account] == nil {
				restored.byAccount[stream.Account] = new(subjectindex.Index[*serverbackup.Stream])
			}
			restored.byAccount[stream.Account].Add(&stream, config.Subjects...)
			restored.titles[streamTitle(stream)] = true
			restored.ids[stream.ID] = true
		}
	}
	return restored, nil
}

// checkOverlaps refuses a backup if a stream that it does not replace has taken over some of its subjects.
func (r *restoration) checkOverlaps(ctx context.Context) error {
	if configured.Replicated(r.options) {
		return nil // the cluster's metadata gives each subject to one stream
	}
	restored, err := subjectsOf(r.parts)
	if err != nil || len(restored.ids) == 0 {
		return err
	}
	for _, p := range r.plan.Stores {
		if len(r.catalogue.In(p.Name)) == 0 || !isDurable(&p) || lacksFiles(&p) {
			continue
		}
		existing, err := r.servedStreams(ctx, &p)
		if err != nil { // a restore must not depend on the health of what it replaces, or of the other stores
			fmt.Fprintf(r.notes, "warning: the subjects in store %q were not compared with the backup: %v\n",
				p.Name, err)
		}
		for _, stream := range existing {
			if err := restored.checkOverlap(stream); err != nil {
				return err
			}
		}
	}
	return nil
}

// servedStreams lists the streams that the server would serve from a store. It leaves the store open or closed.
func (s *storeSet) servedStreams(ctx context.Context, p *store.Planned) (served []storedStream, err error) {
	opened := s.Store(p.Name)
	if opened == nil {
		opened, err = s.peek(ctx, p)
		if errors.Is(err, errNoData) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, s.closeStore(ctx, opened)) }()
	}
	session, _ := opened.Session()
	err = storage.EachDocument(ctx, session, func(d *storage.Document) error {
		stream, err := decodeStoredStream(d)
		if stream == nil {
			return err
		}
		if where, _ := s.catalogue.Where(stream.ID.MessageLog()); where == p.Name {
			served = append(served, *stream)
		}
		return nil
	})
	return served, err
}

func (r *restoredSubjects) checkOverlap(existing storedStream) error {
	subjects, title := r.byAccount[existing.Account], streamTitle(existing.Stream)
	isReplaced := r.ids[existing.ID] || r.titles[title]
	if subjects == nil || isReplaced {
		return nil
	}
	for _, subject := range existing.config.Subjects {
		for restored := range subjects.Overlapping(subject) {
			return fmt.Errorf("the subjects of its %s overlap with %q of the existing %s, so nothing was restored.\n"+
				"Change the subjects of %s or delete it, and restore again. To get only other streams back, use "+
				"--stream NAME", streamTitle(*restored), subject, title, printable.Line(existing.Name))
		}
	}
	return nil
}
