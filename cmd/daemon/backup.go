package daemon

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// BackupVerb asks the admin socket for a backup of the store that the parameter "store" names.
	BackupVerb = "STORE.BACKUP"
	// BackupRecords is the header of the answer that tells how many records will come.
	BackupRecords = "Trellis-Records"
	// BackupFailure is the trailer of the answer that tells why the backup is not complete.
	BackupFailure = "Trellis-Failure"
)

// serveBackup answers BackupVerb.
func (s *server) serveBackup(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Trailer", BackupFailure)
	if err := s.backup(r.Context(), r.URL.Query().Get("store"), w); err != nil {
		s.log.Warnf("A backup failed: %v", err)
		w.Header().Set(BackupFailure, err.Error())
	}
}

// backup writes what a store holds at this moment, while it goes on serving.
func (s *server) backup(ctx context.Context, name string, to http.ResponseWriter) error {
	chosen := s.stores.Store(name)
	if chosen == nil {
		return fmt.Errorf("store %q: %w", name, errNoStore)
	}
	snapshot, err := chosen.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Release()
	records := uint64(0)
	err = storage.EachLog(ctx, snapshot, func(l *storage.LogInfo) error {
		records += l.Count
		return nil
	})
	if err != nil {
		return err
	}
	to.Header().Set(BackupRecords, strconv.FormatUint(records, 10))
	_, err = transfer.Backup(ctx, snapshot, nil, to, nil)
	return err
}
