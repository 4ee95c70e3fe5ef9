package store

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/internal/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file handles the logs that the catalogue lists for a restored store, and the backup does not have.

// settleMissing forgets the lost streams that the backup replaces, and says what to do about the other lost logs.
func (s *storeSet) settleMissing(ctx context.Context, out io.Writer, in *store.Store, parts []restoredPart) error {
	missing, err := s.missingLogs(ctx, in)
	if err != nil {
		return err
	}
	labels, namesakes, marks := s.labels(), s.restoredLabels(parts), s.marks()
	replaced := make(streamSet)
	for _, log := range missing {
		restored, isReplaced := namesakes[labels[log]]
		if isReplaced {
			replaced[store.StreamOfLog(log)] = true
			marks.Forget(store.StreamOfLog(log))
			fmt.Fprintf(out, "the backup's %s is in place of the lost stream of that name\n", streamTitle(restored))
		}
	}
	var lost []string // the labels
	for _, log := range missing {
		if !replaced[store.StreamOfLog(log)] {
			lost = append(lost, labels[log])
		} else if err := s.catalogue.Forget(log); err != nil {
			return err
		}
	}
	if len(lost) > 0 {
		s.reportLost(out, in, lost)
	}
	if len(replaced) == 0 {
		return nil
	}
	return marks.Save(marks.Unsaved())
}

func (s *storeSet) missingLogs(ctx context.Context, in *store.Store) ([]storage.LogID, error) {
	held := make(map[storage.LogID]bool)
	session, _ := in.Session()
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		held[l.ID] = true
		return nil
	})
	return slices.DeleteFunc(s.catalogue.In(in.Name()), func(id storage.LogID) bool { return held[id] }), err
}

// The label of a stream's message log is "js ACCOUNT/NAME messages"; see the engine's package layout.
const (
	labelPrefix = jetStreamKind + " "
	labelSuffix = " messages"
)

// restoredLabels returns the restored streams by the catalogue's label for a message log of their name. A lost stream
// with such a label was created again, or restored by itself, after the backup. The result is empty in a cluster, whose
// metadata decides between two streams of one name.
func (s *storeSet) restoredLabels(parts []restoredPart) map[string]serverbackup.Stream {
	streams := make(map[string]serverbackup.Stream)
	if configured.Replicated(s.options) {
		return streams
	}
	for _, part := range parts {
		for _, stream := range part.Streams {
			label := labelPrefix + stream.Account + "/" + stream.Name + labelSuffix
			streams[label] = stream
			streams[engine.LabelHash(label)] = stream // in a sealed store
		}
	}
	return streams
}

func (s *storeSet) reportLost(out io.Writer, in *store.Store, labels []string) {
	fmt.Fprintf(out, "store %q still lacks %s that the backup does not have, so the server may not start.\n",
		in.Name(), terminal.Counted(len(labels), "log"))
	var streams []string
	for _, label := range labels {
		if name, isStream := strings.CutSuffix(label, labelSuffix); isStream {
			streams = append(streams, strings.TrimPrefix(name, labelPrefix))
		}
	}
	if len(streams) > 0 {
		fmt.Fprintln(out, "They belong to these streams:", printable.List(streams))
	}
	fmt.Fprintf(out, "Restore a later backup, or give them up:\n  trellis store repair -c %s --store %s --yes\n",
		shellword.Quote(s.file), shellword.Quote(in.Name()))
}
