//go:build integration

package deployments

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// startLarge starts a server whose memory budget binds later than the fixed limits.
func startLarge(t *testing.T) *process {
	testsize.ExtendedOnly(t)
	if testsize.ForRace(false, true) {
		t.Skip("takes hundreds of MB: tested without the race detector")
	}
	return startWithin(t, 2000)
}

func TestDeletedSequencesAreListedUpToTheLimit(t *testing.T) {
	t.Parallel()
	const most = 1 << 22
	app := startLarge(t).as("app")
	app.closedCopy(jetstream.StreamConfig{})
	_, err := app.write(1, most+2)
	check(t, err)
	stream, err := app.jetStream().Stream(t.Context(), "S")
	check(t, err)
	info, err := stream.Info(t.Context(), jetstream.WithDeletedDetails(true))
	check(t, err)
	if seqs := info.State.Deleted; len(seqs) != most || seqs[0] != 2 || seqs[most-1] != most+1 {
		t.Errorf("%d sequences are listed, want those from 2 to %d", len(seqs), most+1)
	}
	check(t, app.jetStream().DeleteStream(t.Context(), "S"))
	app.closedCopy(jetstream.StreamConfig{})
	_, err = app.write(1, 1000, most+4)
	check(t, err)
	_, err = stream.Info(t.Context(), jetstream.WithDeletedDetails(true))
	expectFailure(t, err, "more than the 4194304 deleted sequences")
}

func TestAtomicBatchesAreStoredUpToTheLimit(t *testing.T) {
	t.Parallel()
	app := startLarge(t).as("app")
	for _, c := range []struct {
		storage   jetstream.StorageType
		megabytes int
		refusal   string
	}{
		{jetstream.FileStorage, 134, "exceeds the store's limit"},
		{jetstream.MemoryStorage, 268, "the atomic batch exceeds 268435456 bytes"},
	} {
		config := jetstream.StreamConfig{Name: "S", Storage: c.storage, AllowAtomicPublish: true}
		_, err := app.jetStream().CreateStream(t.Context(), config)
		check(t, err)
		response := app.publishBatch(c.megabytes + 1)
		if !strings.Contains(response, c.refusal) {
			t.Errorf("%v: a batch that is too large gets %s", c.storage, response)
		}
		response = app.publishBatch(c.megabytes)
		if !strings.Contains(response, fmt.Sprintf(`"seq":%d,`, c.megabytes)) {
			t.Errorf("%v: the largest batch gets %s", c.storage, response)
		}
		check(t, app.jetStream().DeleteStream(t.Context(), "S"))
	}
}
