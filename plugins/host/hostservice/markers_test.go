package hostservice

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// modelBucket is a stream with one message for each key, and a feed that lags behind it.
type modelBucket struct {
	t     *testing.T
	feed  *feed
	queue []modelMessage // not delivered yet

	mu      sync.Mutex // guards writes of the fields below, which verifications read
	last    map[string]modelMessage
	lastSeq uint64
}

type modelMessage struct {
	key     string
	seq     uint64
	deleted bool
}

func newModelBucket(t *testing.T, limit int64) *modelBucket {
	b := &modelBucket{t: t, last: make(map[string]modelMessage)}
	w := &watcher{set: new(bucketSet), copy: &bucketCopy{now: time.Now}}
	w.set.highest.Store(int64(limit))
	w.client.Transport = b.info
	b.load(w)
	return b
}

func (b *modelBucket) load(w *watcher) {
	b.feed = &feed{
		watcher: w, ctx: b.t.Context(), info: new(api.StreamInfo), live: true,
		table: &table{entries: make(map[string]entry)},
	}
	b.queue = nil
	for _, m := range b.last {
		b.queue = append(b.queue, m)
	}
	b.deliver()
}

func (b *modelBucket) info(_ jsclient.Operation, _ string, body []byte) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var request api.StreamInfoRequest
	_ = json.Unmarshal(body, &request) // there may be none
	state := map[string]any{"last_seq": b.lastSeq, "num_subjects": len(b.last)}
	if _, found := b.last[strings.TrimPrefix(request.SubjectsFilter, "$KV.B.")]; found {
		state["subjects"] = map[string]int{request.SubjectsFilter: 1}
	}
	return json.Marshal(map[string]any{"state": state})
}

func (b *modelBucket) write(key string, deleted bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastSeq++
	b.last[key] = modelMessage{key, b.lastSeq, deleted}
	b.queue = append(b.queue, b.last[key])
}

func (b *modelBucket) purge(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.last, key)
}

func (b *modelBucket) check(err error) {
	if errors.Is(err, errChanged) || errors.Is(err, errSurplus) {
		b.load(b.feed.watcher)
	} else if err != nil {
		b.t.Fatal(err)
	}
}

func (b *modelBucket) deliver() {
	for _, m := range b.queue {
		delivery := &broker.Message{Subject: []byte("$KV.B." + m.key)}
		delivery.Reply = fmt.Appendf(nil, "$JS.ACK.KV_B.C.1.%d.%d.1.0", m.seq, b.feed.received+1)
		if m.deleted {
			delivery.Payload = []byte("NATS/1.0\r\nKV-Operation: DEL\r\n\r\n")
			delivery.HeaderSize = len(delivery.Payload)
		}
		b.check(b.feed.apply(delivery))
	}
	b.queue = nil
}

func (b *modelBucket) endVerification() {
	if running := b.feed.verifications.running; running != nil {
		b.check(b.feed.endVerification(<-running))
		b.feed.verifications.next = time.Now()
	}
}

// expectEqual checks that one comparison makes the table equal to the stream.
func (b *modelBucket) expectEqual() {
	b.deliver()
	b.endVerification()
	b.check(b.feed.compare())
	b.endVerification()
	live := 0
	for key, m := range b.last {
		if _, found := b.feed.table.entries[key]; found == m.deleted {
			b.t.Fatalf("the table has %+v: %v", m, found)
		}
		if !m.deleted {
			live++
		}
	}
	if got := len(b.feed.table.entries); got != live {
		b.t.Fatalf("the table has %d keys, and the stream %d", got, live)
	}
}

func TestACopyWithoutItsMarkersFindsEveryPurge(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](40, 1000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			b := newModelBucket(t, []int64{10 * entryOverhead, 1 << 20}[seed%2])
			for n := range minMarkers + 1 {
				b.write(fmt.Sprint(n), true)
			}
			for range 300 {
				switch key := fmt.Sprint(random.IntN(8)); random.IntN(12) {
				case 0, 1, 2:
					b.write(key, false)
				case 3:
					b.write(key, true)
				case 4, 5:
					b.purge(key)
				case 6, 7:
					b.deliver()
				case 8, 9:
					b.check(b.feed.compare())
				case 10:
					b.endVerification()
				default:
					b.expectEqual()
				}
			}
		})
	}
}

func TestKeysThatNeverReturnCostNeitherMemoryNorRequests(t *testing.T) {
	t.Parallel()
	b := newModelBucket(t, 64<<20)
	b.write("live", false)
	for n := range 10 * minMarkers {
		b.write(fmt.Sprint(n), false)
		b.write(fmt.Sprint(n), true)
	}
	b.expectEqual()
	kept, requests := len(b.feed.table.markers.kept), b.feed.verifications.requests
	if kept > minMarkers || requests > 0 {
		t.Errorf("%d markers are kept, after %d requests", kept, requests)
	}
}

func TestAPurgeAmongManyLiveKeysNeedsNoRequestForEach(t *testing.T) {
	t.Parallel()
	const live, size = 1000, entryOverhead + 4
	for _, room := range []int64{live, live + 2*minMarkers, 10 * live} {
		b := newModelBucket(t, room*size)
		for n := range live + 2*minMarkers {
			b.write(fmt.Sprintf("%04d", n), n >= live)
		}
		b.deliver()
		b.purge("0000")
		b.check(b.feed.compare())
		if _, found := b.feed.table.entries["0000"]; found {
			t.Errorf("with room for %d keys, the purged one outlasts a comparison", room)
		}
	}
}
