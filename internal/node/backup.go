package node

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// BackupVerb requests a backup of the store named by the query parameter "store".
	BackupVerb = "STORE.BACKUP"
	// BackupRecords is the response header that holds the number of records.
	BackupRecords = "Trellis-Records"
	// BackupFailure is the response trailer that holds the error of an incomplete backup.
	BackupFailure = "Trellis-Failure"
)

func (a *adminSocket) serveBackup(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Trailer", BackupFailure)
	if err := a.backup(r.Context(), r.URL.Query().Get("store"), w); err != nil {
		a.log.Warnf("Backup failed: %v", err)
		w.Header().Set(BackupFailure, err.Error())
	}
}

// backup writes a snapshot of a store that stays in service.
func (a *adminSocket) backup(ctx context.Context, name string, to http.ResponseWriter) error {
	chosen := a.stores.Store(name)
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
