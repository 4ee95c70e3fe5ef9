package jetstream

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/storage"
)

// outOfStorageInterval is the least time between two OUT_OF_STORAGE advisories of a server.
const outOfStorageInterval = time.Minute

type serverAdvisory struct {
	api.Advisory
	Server   string `json:"server"`
	ServerID string `json:"server_id"`
	Stream   string `json:"stream,omitempty"`
	Cluster  string `json:"cluster"`
}

// adviseServer publishes an advisory about this server in the system account. stream may be empty.
func (js *JetStream) adviseServer(event, kind, stream string) {
	b := js.Broker
	js.env.PublishEvent(b.SystemAccount(), wire.AdvisoryPrefix+"SERVER."+event, func() any {
		return &serverAdvisory{js.env.NewAdvisory(kind), b.Name(), b.ID(), stream, b.Sessions().ClusterName()}
	})
}

// noteStoreError publishes the advisory OUT_OF_STORAGE if a write of a stream has failed because its store is full.
// It does not block.
func (js *JetStream) noteStoreError(stream string, err error) {
	if !errors.Is(err, storage.ErrFull) {
		return
	}
	now, due := js.env.Now(), js.outOfStorageDue.Load()
	if now >= due && js.outOfStorageDue.CompareAndSwap(due, now+int64(outOfStorageInterval)) {
		go js.background(func(context.Context) { js.adviseServer("OUT_OF_STORAGE", "server_out_of_space", stream) })
	}
}
