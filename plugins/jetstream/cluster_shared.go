package jetstream

import "context"

// AttachStore loads and serves the streams of a shared store that this server has just taken over. It is for a server
// in a cluster.
func (js *JetStream) AttachStore(ctx context.Context, store string) error {
	c := js.cluster
	standingIn := c.fetchUnstored(ctx, store) // before the load, since a server that stops waits only briefly
	return c.feed.AttachStore(ctx, store, func() {
		c.fetchFromStandIns(ctx, store, standingIn)
		c.loading.Delete(store)
	})
}

// DetachStore stops serving the streams of a shared store, and unloads them. Their data stays in the store.
func (js *JetStream) DetachStore(ctx context.Context, store string) {
	js.cluster.feed.DetachStore(ctx, store)
}
