package streams

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// A stream is between two local stores only for a moment, so a backup that meets it there tries again.
const (
	captureAttempts = 5
	capturePause    = 200 * time.Millisecond
)

// backUpAll writes a snapshot of the whole server, which stays in service.
func (m *storeManager) backUpAll(ctx context.Context, sealing serverbackup.Sealing, to http.ResponseWriter) error {
	for attempt := 1; ; attempt++ {
		err := m.tryBackUpAll(ctx, sealing, to)
		if !errors.Is(err, serverbackup.ErrMoving) || attempt == captureAttempts || !wait.Sleep(ctx, capturePause) {
			return err
		}
	}
}

func (m *storeManager) tryBackUpAll(ctx context.Context, sealing serverbackup.Sealing, to http.ResponseWriter) error {
	shared := m.stores.Shared()
	contents := &serverbackup.Contents{Options: m.Options(), Catalogue: m.stores.Catalogue(), HasShared: shared != nil}
	before := serverbackup.LocationsIn(contents.Catalogue)
	durable, err := m.durableStores(contents)
	if err != nil {
		return err
	}
	captured := slices.Clone(durable)
	if r := m.Replication(); r != nil && r.OwnStore != nil {
		captured = append(captured, r.OwnStore)
	}
	snapshots, err := store.SnapshotAll(ctx, captured)
	if err != nil {
		return err
	}
	for i, snapshot := range snapshots {
		defer snapshot.Release()
		name := captured[i].Name()
		source := serverbackup.Source{
			Reader: snapshot, Store: name, Seal: sealing.Of(captured[i]), Shared: slices.Contains(shared, name),
		}
		if i < len(durable) {
			contents.Sources = append(contents.Sources, source)
		} else {
			contents.Metadata = &source
		}
	}
	if err := contents.ChooseCopies(ctx, before); err != nil {
		return err
	}
	size, err := contents.Size(ctx)
	if err != nil {
		return err
	}
	to.Header().Set(serverbackup.SizeHeader, strconv.FormatUint(size, 10))
	return contents.Write(ctx, to, nil)
}

// durableStores returns the stores to back up, and notes the others. It fails if data is offline.
func (m *storeManager) durableStores(contents *serverbackup.Contents) (durable []*store.Store, _ error) {
	for _, name := range m.storeNames() {
		switch open := m.stores.Store(name); {
		case open == nil && slices.Contains(m.stores.Shared(), name):
			contents.LeaveOut("store %q: it is shared, and is in the backup of the server that owns it", name)
		case open == nil && m.stores.Locked(name):
			return nil, fmt.Errorf("the key of store %q is missing or wrong", name)
		case open == nil:
			return nil, serverbackup.NotConfigured(name)
		case open.Description().Capabilities&storage.Persistent == 0:
			streams := m.streamsIn(name)
			for _, stream := range streams {
				contents.LeaveOut("stream %q: it is in memory", stream)
			}
			if len(streams) == 0 && len(contents.Catalogue.In(name)) > 0 {
				contents.LeaveOut("store %q: it is in memory", name)
			}
		case contents.IsCurrent(open):
			durable = append(durable, open)
		}
	}
	return durable, nil
}

// otherStores names the stores that may have durable data, except one.
func (m *storeManager) otherStores(except string) []string {
	return slices.DeleteFunc(m.storeNames(), func(name string) bool {
		open := m.stores.Store(name)
		return name == except || open != nil && open.Description().Capabilities&storage.Persistent == 0
	})
}
