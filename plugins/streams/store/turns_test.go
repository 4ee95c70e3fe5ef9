package store

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

const backlogBatches = 15

// withBacklog returns a store whose disk waits, a session that has filled its budget, and an idle one.
func withBacklog(t *testing.T, durability storage.Durability) (d *disk, bulk, quiet *user) {
	d = newDisk()
	const size = 512 << 10
	s := openFake(t, d, Options{Budget: backlogBatches * (size + 2*batchOverhead)})
	bulk, quiet = newUser(t, s, 1), newUser(t, s, 2)
	bulk.must(create)
	quiet.must(create)
	d.hold(true)
	for seq := range uint64(backlogBatches) {
		if err := bulk.submit(durability, appends(seq+1, strings.Repeat("x", size))); err != nil {
			t.Fatal(err)
		}
	}
	return d, bulk, quiet
}

func TestASmallBatchDoesNotWaitForAnotherSessionsBacklog(t *testing.T) {
	t.Parallel()
	d, bulk, quiet := withBacklog(t, storage.Durable)
	quiet.must(appends(1, strings.Repeat("x", 20<<10)))
	d.release(5)
	if err := quiet.answered(2); err != nil {
		t.Fatal(err)
	}
	d.hold(false)
	d.release(backlogBatches)
	if err := bulk.answered(1 + backlogBatches); err != nil {
		t.Fatal(err)
	}
}

func TestSyncCoversBatchesThatWaitForTheirTurn(t *testing.T) {
	t.Parallel()
	d, bulk, _ := withBacklog(t, storage.Deferred)
	synced := make(chan error)
	go func() { synced <- bulk.session.Sync(t.Context()) }()
	d.hold(false)
	d.release(backlogBatches)
	if err := <-synced; err != nil {
		t.Fatal(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := d.synced.Logs[bulk.log].Info(bulk.log).Last; last != backlogBatches {
		t.Errorf("the sync covers %d of %d batches", last, backlogBatches)
	}
}

func TestHeldBatchesSurviveARecoveryAndFailWithTheStore(t *testing.T) {
	t.Parallel()
	for _, reopens := range []error{nil, errDisk} {
		d, bulk, _ := withBacklog(t, storage.Durable)
		d.mu.Lock()
		d.fails, d.reopens = errDisk, reopens
		d.held = false
		d.mu.Unlock()
		d.release(backlogBatches)
		if err := bulk.answered(1 + backlogBatches); (err != nil) != (reopens != nil) {
			t.Errorf("reopening gives %v, and the last batch %v", reopens, err)
		}
		if waiting := bulk.session.store.Status().Waiting; waiting != 0 {
			t.Errorf("%d bytes are still charged", waiting)
		}
	}
}
