package jetstream

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// firstPortion and maxPortion bound how many stand-ins are relieved at a time. A hold then lasts for the start of
	// that many streams, whatever the size of the store.
	firstPortion, maxPortion = 64, 512
	// quickPortion is the time within which a portion must be relieved for the next one to be twice as large.
	quickPortion = 300 * time.Millisecond
	// maxPortionWait is how long the start of one portion may delay the relief of a later one.
	maxPortionWait = time.Second
)

// AttachStore loads and serves the streams of a shared store that this server has just taken over. It is for a server
// in a cluster.
func (js *JetStream) AttachStore(ctx context.Context, store string) error {
	c := js.cluster
	c.forgetOffers(store)
	standingIn := c.fetchUnstored(ctx, store) // before the load, which a server that stops may not outlast
	var withheld []meta.ID
	err := c.feed.AttachStore(ctx, store, func(loaded []meta.ID) []meta.ID {
		c.endOwnStandIns(ctx, store)
		standingIn = c.withoutOffering(store, standingIn)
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
	for size := firstPortion; len(withheld) > size+size/2; { // a small rest joins the last portion
		began := c.js.Clock.Now()
		portion := withheld[:size]
		servers = c.fetchFromStandIns(ctx, servers, &unstoredRequest{Store: store, Relieves: true, Streams: portion})
		if ctx.Err() != nil { // the remaining stand-ins wait for the next owner
			return ctx.Err()
		}
		if len(servers) == 0 {
			break
		}
		await := c.feed.ServeWithheld(portion)
		withheld = withheld[size:]
		waiting, cancel := context.WithTimeout(ctx, maxPortionWait)
		awaitPrevious(waiting)
		cancel()
		awaitPrevious = await
		if c.js.Clock.Now().Sub(began) < quickPortion {
			size = min(2*size, maxPortion)
		}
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
