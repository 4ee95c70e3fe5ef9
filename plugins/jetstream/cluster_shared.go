package jetstream

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// reliefPortion is how many stand-ins are relieved at a time. A hold then lasts for the start of that many streams,
	// whatever the size of the store.
	reliefPortion = 64
	// maxPortionWait is how long the start of one portion may delay the relief of a later one.
	maxPortionWait = time.Second
)

// AttachStore loads and serves the streams of a shared store that this server has just taken over. It is for a server
// in a cluster.
func (js *JetStream) AttachStore(ctx context.Context, store string) error {
	c := js.cluster
	standingIn := c.fetchUnstored(ctx, store) // before the load, which a server that stops may not outlast
	var withheld []meta.ID
	err := c.feed.AttachStore(ctx, store, func(loaded []meta.ID) []meta.ID {
		c.endOwnStandIns(ctx, store)
		if len(standingIn) == 0 {
			c.loading.Delete(store)
			return nil
		}
		withheld = loaded
		return withheld
	})
	if err != nil || len(standingIn) == 0 {
		return err
	}
	return c.replaceStandIns(ctx, store, withheld, standingIn)
}

// replaceStandIns serves the withheld streams of a store, each after its stand-ins on some servers have ended. The
// relief of one portion overlaps with the start of the one before.
func (c *cluster) replaceStandIns(ctx context.Context, store string, withheld []meta.ID, servers []string) error {
	awaitPrevious := func(context.Context) {}
	for len(withheld) > reliefPortion {
		portion := withheld[:reliefPortion]
		servers = c.fetchFromStandIns(ctx, servers, &unstoredRequest{Store: store, Relieves: true, Streams: portion})
		if ctx.Err() != nil { // the remaining stand-ins wait for the next owner
			return ctx.Err()
		}
		if len(servers) == 0 {
			break
		}
		await := c.feed.ServeWithheld(portion)
		withheld = withheld[reliefPortion:]
		waiting, cancel := context.WithTimeout(ctx, maxPortionWait)
		awaitPrevious(waiting)
		cancel()
		awaitPrevious = await
	}
	c.fetchFromStandIns(ctx, servers, &unstoredRequest{Store: store, Relieves: true}) // also those of unloaded streams
	c.loading.Delete(store)
	c.feed.ServeWithheld(withheld)
	return nil
}

// DetachStore stops serving the streams of a shared store, and unloads them. Their data stays in the store.
func (js *JetStream) DetachStore(ctx context.Context, store string) {
	js.cluster.feed.DetachStore(ctx, store)
}
