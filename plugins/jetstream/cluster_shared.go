package jetstream

import "context"

// AttachStore loads and serves the streams of a shared store that this server has just taken over. It is for a server
// in a cluster.
func (js *JetStream) AttachStore(ctx context.Context, store string) error {
	js.cluster.fetchUnstored(ctx, store)
	return js.cluster.feed.AttachStore(ctx, store)
}

// DetachStore stops serving the streams of a shared store, and unloads them. Their data stays in the store.
func (js *JetStream) DetachStore(ctx context.Context, store string) {
	js.cluster.feed.DetachStore(ctx, store)
}
