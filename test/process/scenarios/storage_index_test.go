//go:build integration

package scenarios

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// A stop moves most of the index to pages, of which the server then keeps one in memory.
func TestOldMessagesAreServedWithinTheIndexBudget(t *testing.T) {
	t.Parallel()
	const messages = 36_000
	config := `http: "127.0.0.1:-1"
jetstream { store_dir: state, index_cache: 1KB }
storage { main { driver: file, dir: main, segment_size: 256KB, seal { key: "a key" } } }`
	o := server.Options{Dir: t.TempDir(), Config: config}
	s := startStreamServer(t, o)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"S.*"}})
	must(err)
	for seq := 1; seq < messages; seq++ {
		must(s.js.Conn().Publish(fmt.Sprint("S.", seq%10), nil))
	}
	_, err = s.js.Publish(t.Context(), "S.0", nil)
	must(err)
	s.Stop()

	s = startStreamServer(t, o)
	stream, err := s.js.Stream(t.Context(), "S")
	must(err)
	must(stream.SecureDeleteMsg(t.Context(), 10_003))
	must(stream.Purge(t.Context(), jetstream.WithPurgeSubject("S.3"), jetstream.WithPurgeSequence(9000)))
	s.Kill()

	s = startStreamServer(t, o)
	s.expectMessages("S", messages-901)
	filtered := jetstream.OrderedConsumerConfig{FilterSubjects: []string{"S.3"}}
	consumer, err := s.js.OrderedConsumer(t.Context(), "S", filtered)
	must(err)
	deliveries, err := consumer.Messages()
	must(err)
	defer deliveries.Stop()
	for want := uint64(9003); want < messages; want += 10 {
		if want == 10_003 {
			continue
		}
		m, err := deliveries.Next()
		must(err)
		meta, err := m.Metadata()
		must(err)
		if meta.Sequence.Stream != want {
			t.Fatalf("got message %d, want %d", meta.Sequence.Stream, want)
		}
	}
	site := web.Of(s.Server, t)
	var storez struct {
		Cache struct {
			Limit            int `json:"limit_bytes"`
			Pages, Evictions int
		} `json:"index_cache"`
	}
	site.Read("/storez", &storez)
	if c := storez.Cache; c.Limit != 1024 || c.Pages > 1 || c.Evictions == 0 {
		t.Errorf("the cache is %+v", c)
	}
	s.Reload(strings.Replace(config, "1KB", "1MB", 1))
	site.Read("/storez", &storez)
	metrics := site.Get("/metrics").Body
	if storez.Cache.Limit != 1<<20 || !strings.Contains(metrics, "\ngnatsd_storez_index_cache_loads{") {
		t.Errorf("after a reload the cache is %+v, or has no metrics", storez.Cache)
	}
	if log := s.Stderr(); strings.Contains(log, "unusable") {
		t.Errorf("the index was rebuilt:\n%s", log)
	}
}
