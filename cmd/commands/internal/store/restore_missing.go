package store

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file handles the logs that the catalogue lists for a restored store, and the backup does not have.

// settleLost forgets the lost logs of the streams that the backup replaces, and says what to do about the others.
func (s *storeSet) settleLost(out io.Writer, in *store.Store, parts []restoredPart) error {
	replaced := make(streamSet)
	for _, part := range parts {
		for _, l := range part.Report.Logs {
			delete(s.lost, l.ID)
			if id := store.StreamOfLog(l.ID); l.ID == id.MessageLog() {
				replaced[id] = true // it may have got more logs since the backup, such as its checkpoints
			}
		}
	}
	lost := slices.DeleteFunc(s.catalogue.In(in.Name()), func(id storage.LogID) bool { return !s.lost[id] })
	if len(lost) == 0 {
		return nil
	}
	labels, namesakes := s.labels(), s.restoredLabels(parts)
	marks := s.marks()
	for _, log := range lost {
		restored, isReplaced := namesakes[labels[log]]
		if isReplaced {
			replaced[store.StreamOfLog(log)] = true
			marks.Forget(store.StreamOfLog(log))
			fmt.Fprintf(out, "the backup's %s is in place of the lost stream of that name\n", streamTitle(restored))
		}
	}
	var remaining []string // the labels
	for _, log := range lost {
		if !replaced[store.StreamOfLog(log)] {
			remaining = append(remaining, labels[log])
		} else if err := s.catalogue.Forget(log); err != nil {
			return err
		}
	}
	if len(remaining) > 0 {
		s.stillLost = errors.Join(s.stillLost, s.lostError(in, remaining))
	}
	return marks.Save(marks.Unsaved())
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

func (s *storeSet) lostError(in *store.Store, labels []string) error {
	var streams []string
	for _, label := range labels {
		if name, isStream := strings.CutSuffix(label, labelSuffix); isStream {
			streams = append(streams, strings.TrimPrefix(name, labelPrefix))
		}
	}
	named := ""
	if len(streams) > 0 {
		named = "They belong to these streams: " + printable.List(streams) + ". "
	}
	return fmt.Errorf("store %q still lacks %s that the backup does not have, so the server does not start.\n"+
		"%sRestore a later backup, or give them up:\n  trellis store repair -c %s --store %s --yes",
		in.Name(), terminal.Counted(len(labels), "log"), named, shellword.Quote(s.file), shellword.Quote(in.Name()))
}
