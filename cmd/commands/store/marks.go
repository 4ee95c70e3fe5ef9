package store

import (
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/store/transfer"
)

// recordRestored is recordLocations for streams that the operator has deliberately taken back to an earlier state, so
// it also forgets their high-water marks. A stream that was set aside keeps its mark: the cluster still waits for it.
func (s *storeSet) recordRestored(in *store.Store, report *transfer.Report) error {
	if err := s.recordLocations(in, report); err != nil || !configured.StoreDir(s.options) {
		return err
	}
	marks, err := highwater.Open(store.Directory(s.options))
	if err != nil {
		s.log.Warn("Some high-water marks cannot be read", "error", err)
	}
	setAside := make(map[store.StreamID]bool)
	for _, id := range s.catalogue.SetAside(in.Name()) {
		setAside[id] = true
	}
	for _, l := range report.Logs {
		if id := store.StreamOfLog(l.ID); l.ID == id.MessageLog() && !setAside[id] {
			marks.Forget(id)
		}
	}
	return marks.Save(marks.Unsaved())
}
