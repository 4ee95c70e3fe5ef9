package streams

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

func (m *storeManager) serveBackup(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Trailer", wiring.BackupFailure)
	var err error
	query := r.URL.Query()
	sealing := serverbackup.RequestedSealing(query, w.Header())
	if query.Has(serverbackup.AllParameter) {
		err = m.backUpAll(r.Context(), sealing, w)
	} else {
		err = m.backup(r.Context(), cmp.Or(query.Get("store"), m.stores.NameOf(store.Default)), sealing, w)
	}
	if err != nil {
		m.Logger.Warnf("Backup failed: %v", err)
		w.Header().Set(wiring.BackupFailure, err.Error())
	}
}

// backup writes a snapshot of a store that stays in service.
func (m *storeManager) backup(
	ctx context.Context, name string, sealing serverbackup.Sealing, to http.ResponseWriter,
) error {
	chosen := m.stores.Store(name)
	if chosen == nil {
		return &streamhost.NoStoreError{Store: name, Locked: m.stores.Locked(name)}
	}
	listed := serverbackup.LocationsIn(m.stores.Catalogue())
	snapshot, err := chosen.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Release()
	source := serverbackup.Source{Reader: snapshot, Store: name, Shared: slices.Contains(m.stores.Shared(), name)}
	var others []*store.Session
	defer func() {
		for _, session := range others {
			_, _ = session.Close(ctx) // it has written nothing
		}
	}()
	backup := serverbackup.OneStore{Source: source, Listed: listed, Other: func(name string) (storage.Reader, bool) {
		other := m.stores.Store(name)
		if other == nil || other.Description().Capabilities&storage.Persistent == 0 ||
			slices.Contains(m.stores.Shared(), name) {
			return nil, false
		}
		session, _ := other.Session()
		others = append(others, session)
		return session, true
	}}
	finished, err := backup.Content(ctx)
	if err != nil {
		return err
	}
	records := uint64(0)
	err = storage.EachLog(ctx, finished, func(l *storage.LogInfo) error {
		records += l.Count
		return nil
	})
	if err != nil {
		return err
	}
	content, err := deletions.ForBackup(finished, configured.StateDirectory(m.Options()))
	if err != nil {
		return err
	}
	to.Header().Set(wiring.BackupRecords, strconv.FormatUint(records, 10))
	to.Header().Set(serverbackup.LeftOutHeader, serverbackup.Omissions(m.Options(), m.otherStores(name)))
	_, err = sealing.Of(chosen).Backup(ctx, content, to, nil)
	return err
}
