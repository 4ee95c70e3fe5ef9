package jetstream

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/natsgo"
)

// borrowing is a store that counts the goroutines that it is offered.
type borrowing struct {
	storage.Store
	offers *atomic.Int64
}

func (s borrowing) Submit(b *storage.Batch, done func(error)) error {
	if b.Lend != nil {
		s.offers.Add(1)
	}
	return s.Store.Submit(b, done)
}

func TestStreamWaitsForItsStoreOnlyWhileConsumersAreSilent(t *testing.T) {
	t.Parallel()
	var offers atomic.Int64
	_, c := startStreamBehind(t, `{"name":"S"}`, func(s storage.Store) storage.Store { return borrowing{s, &offers} })
	other := client{t, natsgo.Connect(t, c.ConnectedUrl())}
	publish := func() { // in turn, so that neither is alone
		c.store("S")
		other.store("S")
	}
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	for began := time.Now(); offers.Load() == 0; publish() {
		if time.Since(began) > patience {
			t.Fatal("the stream never offers its goroutine")
		}
	}
	c.pull("C", "1").expect("S")
	offers.Store(0)
	for range calmFrom/2 - 1 {
		publish()
	}
	if n := offers.Load(); n > 0 {
		t.Errorf("%d offers right after a consumer has asked", n)
	}
}
