package jetstream

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Durable tells the engine whether the stream has to survive a restart.
func (s *stream) Durable() bool { return s.configuration().Storage == api.FileStorage }

// checkDurability refuses to put a stream with file storage into a volatile store. from is the store that it lies in,
// or the default one for a new stream; if that is volatile too, the operator has chosen so and nothing is lowered.
func (js *JetStream) checkDurability(ctx context.Context, c *api.StreamConfig, from, to string) error {
	if c.Storage != api.FileStorage || to == from || !js.Engine.Volatile(ctx, to) || js.Engine.Volatile(ctx, from) {
		return nil
	}
	return api.ErrStreamInvalidConfig.With(fmt.Sprintf("store %q loses its data at a restart and cannot hold a stream "+
		"with file storage: name a durable store in the metadata %s", to, storeKey))
}

// checkNewDurability is checkDurability for a stream that is to be created or restored.
func (js *JetStream) checkNewDurability(c *api.StreamConfig) error {
	return js.checkDurability(context.Background(), c, js.Store(c.Storage), js.engineSettings(c).Store)
}
