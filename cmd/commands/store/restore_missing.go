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
	labels := s.labels()
	replaced := s.replacedStreams(missing, labels, parts)
	var lost []storage.LogID
	var lostStreams []string
	marks := s.marks()
	for _, log := range missing {
		id := store.StreamOfLog(log)
		isNamed := log == id.MessageLog() && labels[log] != ""
		if !replaced[id] {
			lost = append(lost, log)
			if isNamed {
				lostStreams = append(lostStreams, streamOfLabel(labels[log]))
			}
			continue
		}
		if err := s.catalogue.Forget(log); err != nil {
			return err
		}
		if isNamed {
			marks.Forget(id)
			fmt.Fprintf(out, "the backup's %s is in place of the lost stream of that name, which was newer\n",
				printable.Line(streamOfLabel(labels[log])))
		}
	}
	if len(lost) > 0 {
		s.reportLost(out, in, len(lost), lostStreams)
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

// replacedStreams returns the lost streams whose name a restored stream has. Such a stream was deleted, and then
// created again or restored by itself. In a cluster, the metadata decides between two streams of one name.
func (s *storeSet) replacedStreams(
	missing []storage.LogID, labels map[storage.LogID]string, parts []restoredPart,
) streamSet {
	replaced := make(streamSet)
	if configured.Replicated(s.options) {
		return replaced
	}
	restored := make(map[string]bool)
	for _, part := range parts {
		for _, l := range part.Report.Logs {
			restored[l.Label] = true
		}
	}
	for _, log := range missing {
		hasName := labels[log] != "" // a sealed store hides the names
		if isStreamLog(log) && hasName && restored[labels[log]] {
			replaced[store.StreamOfLog(log)] = true
		}
	}
	return replaced
}

// streamOfLabel turns the label of a message log, such as "js SHOP/ORDERS messages", into "SHOP/ORDERS".
func streamOfLabel(label string) string {
	return strings.TrimSuffix(strings.TrimPrefix(label, jetStreamKind+" "), " messages")
}

func (s *storeSet) reportLost(out io.Writer, in *store.Store, logs int, streams []string) {
	fmt.Fprintf(out, "store %q still lacks %s that the backup does not have, so the server may not start.\n",
		in.Name(), terminal.Counted(logs, "log"))
	if len(streams) > 0 {
		fmt.Fprintln(out, "They belong to these streams:", printable.List(streams))
	}
	fmt.Fprintf(out, "Restore a later backup, or give them up:\n  trellis store repair -c %s --store %s --yes\n",
		shellword.Quote(s.file), shellword.Quote(in.Name()))
}
