package jetstream

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// lendingStore commits on the goroutines that it is lent, and counts them. While hold is locked, commits wait.
type lendingStore struct {
	storage.Store
	lent *atomic.Int64
	hold *sync.Mutex
}

func (s lendingStore) Submit(b *storage.Batch, done func(error)) error {
	lend := b.Lend
	if lend == nil {
		return s.Store.Submit(b, done)
	}
	b.Lend = func(commit func()) {
		lend(func() {
			s.lent.Add(1)
			s.hold.Lock()
			defer s.hold.Unlock()
			commit()
		})
	}
	return s.Store.Submit(b, done)
}

func startLending(t *testing.T) (lendingStore, client) {
	t.Helper()
	if !fastpath.Enabled("run-to-completion") {
		t.Skip("the fast path is disabled")
	}
	store := lendingStore{lent: new(atomic.Int64), hold: new(sync.Mutex)}
	settings := fmt.Sprintf(`{"dir":%q}`, t.TempDir())
	_, c := startStreamWithClock(t, manualClock(), `{"name":"S"}`, file.Driver{}, settings,
		func(s storage.Store) storage.Store { return lendingStore{s, store.lent, store.hold} })
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	return store, c
}

func TestPublishesCommitInTheirTurnBesideAConsumer(t *testing.T) {
	t.Parallel()
	store, c := startLending(t)
	for deadline := time.Now().Add(natsgo.Patience); store.lent.Load() < 20; {
		if time.Now().After(deadline) {
			t.Fatalf("only %d commits ran in a turn", store.lent.Load())
		}
		deliveries := c.pull("C", "1")
		c.store("S")
		c.ack(deliveries.next(), "+ACK")
	}
}

func TestCommitThatHangsInATurnHoldsUpNoClient(t *testing.T) {
	t.Parallel()
	store, c := startLending(t)
	other := client{TB: t, Conn: natsgo.Connect(t, c.ConnectedUrl())}
	store.hold.Lock()
	acks, sent := c.listen("acks"), 0
	for deadline := time.Now().Add(natsgo.Patience); store.lent.Load() == 0; sent++ {
		if err := c.PublishRequest("S", "acks", nil); err != nil || time.Now().After(deadline) {
			t.Fatalf("no commit ran in a turn; error: %v", err)
		}
		natsgo.Flush(t, c.Conn)
	}
	natsgo.Flush(t, c.Conn)
	natsgo.Flush(t, other.Conn)
	store.hold.Unlock()
	for seq := 1; seq <= sent; seq++ {
		if got, want := string(acks.next().Data), fmt.Sprintf(`"seq":%d}`, seq); !strings.HasSuffix(got, want) {
			t.Fatalf("got %s, want the sequence %d", got, seq)
		}
	}
}

func TestCommitInATurnReadsTheCountersThatAreNotCached(t *testing.T) {
	t.Parallel()
	server := startTestServer(t, manualClock(), memory.Driver{}, "{}", nil)
	c := server.createStream(`{"name":"S","subjects":["s.>"],"allow_msg_counter":true}`)
	incrementAll := func(want string) {
		for i := range 32 {
			m, err := c.RequestMsg(&nats.Msg{Subject: fmt.Sprint("s.", i), Header: nats.Header{"Nats-Incr": {"1"}}},
				natsgo.Patience)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(m.Data), want) {
				t.Fatalf("counter %d: %s", i, m.Data)
			}
		}
	}
	incrementAll(`"val":"1"`)
	server.restart()
	incrementAll(`"val":"2"`)
}
