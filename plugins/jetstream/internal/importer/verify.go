package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

var errDiffers = errors.New("verification failed")

// verify reads the source again, and compares each message with what the store returns.
func verify(ctx context.Context, from *natsstore.Stream, to *engine.Stream, progress func(int64)) error {
	held := to.State()
	got := [...]uint64{held.Messages, held.First, held.Last}
	if want := [...]uint64{from.State.Messages, from.State.First, from.State.Last}; got != want {
		return fmt.Errorf("%w: count, first and last sequence are %d instead of %d", errDiffers, got, want)
	}
	var page storage.Frame
	var unread []storage.Record
	var compared uint64
	for want, err := range from.Messages(0) {
		if err != nil {
			return err
		}
		if len(unread) == 0 {
			q := engine.Lookup{Select: engine.From, Seq: want.Seq, Messages: pageMessages, Bytes: pageBytes}
			if _, err := to.Get(ctx, &q, &page); err != nil {
				return fmt.Errorf("reading message %d back: %w", want.Seq, err)
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			unread = page.Records
		}
		if !same(&unread[0], want) {
			return fmt.Errorf("%w: message %d differs from the source", errDiffers, want.Seq)
		}
		unread, compared = unread[1:], compared+1
		progress(int64(want.Size))
	}
	if compared != held.Messages {
		return fmt.Errorf("%w: the source now has %d messages instead of %d", errDiffers, compared, held.Messages)
	}
	return nil
}

func same(got *storage.Record, want *natsstore.Record) bool {
	return got.Seq == want.Seq && got.Time == want.Time && bytes.Equal(got.Subject, want.Subject) &&
		bytes.Equal(got.Header, want.Header) && bytes.Equal(got.Payload, want.Payload)
}
