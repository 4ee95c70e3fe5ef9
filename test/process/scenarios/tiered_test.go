//go:build integration

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestAFileStoreIsWrappedAndMigratedBackOnMinIO(t *testing.T) {
	t.Parallel()
	const unwrapped, plain = "main { driver: file, dir: main }", "\nplain { driver: file, dir: plain }"
	tiered := tieredStore(s3test.MinIO(t))
	s := startTiered(t, unwrapped)
	s.create(-1)
	s.publish(1, 200)
	s.Stop()

	s.configure(tiered)
	s.start()
	s.publish(201, 300)
	s.awaitUploads(300)
	s.Kill()
	s.start()
	s.replay(1, 300)
	s.Stop()
	s.command("verify")

	s.configure(unwrapped)
	fails(t, s.options, "local store of a tiered store")
	s.configure("default: main\n" + tiered + plain)
	s.command("migrate", "--from", "main", "--to", "plain")
	s.configure(plain)
	s.start()
	s.replay(1, 300)
}

func TestAReloadAppliesRotatedKeys(t *testing.T) {
	t.Parallel()
	current := tieredStore(s3test.NewFake(t).URL)
	s := startTiered(t, strings.Replace(current, s3test.AccessKey, "revoked", 1))
	s.create(-1)
	s.publish(1, 300)
	s.awaitObjects(func(o *monitor.StoreObjects) bool { return strings.Contains(o.Reason, "InvalidAccessKeyId") })
	for _, c := range []struct{ storage, want string }{
		{strings.Replace(current, `"trellis"`, `"another"`, 1), "config reload not supported"},
		{"main { driver: sqlite, file: main.db }", "main2 { driver: sqlite, file: main.db, move_from: main }"},
		{current, "Reloaded server configuration"},
	} {
		s.configure(c.storage)
		if line := s.Reload(s.options.Config); !strings.Contains(line.Text, c.want) {
			t.Fatalf("the reload ended with %q, want %q", line.Text, c.want)
		}
	}
	s.awaitUploads(300)
	s.replay(1, 300)
}

func TestTheImplicitStoreIsWrappedInPlace(t *testing.T) {
	t.Parallel()
	s := startTiered(t, "default: default")
	s.create(-1)
	s.publish(1, 100)
	s.Stop()
	s.configure(`main { driver: tiered, keep_local: [128KB, "24h"], object_size: 64KB
		local { driver: file, dir: state }, objects { driver: dir, dir: objects } }`)
	s.start()
	s.awaitUploads(100)
	s.replay(1, 100)
}

func TestDeletionsReachTheObjects(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 200)
	s.awaitUploads(200)
	if !bucketHas(fake, 100) {
		t.Fatal("message 100 is in no object")
	}
	if m, err := s.stream().GetMsg(t.Context(), 100); err != nil || !slices.Equal(m.Data, tieredBody(100)) {
		t.Errorf("a direct get of an old message: %v", err)
	}
	s.must(s.stream().SecureDeleteMsg(t.Context(), 100))
	s.must(s.stream().Purge(t.Context(), jetstream.WithPurgeSequence(60)))
	s.awaitObjects(func(*monitor.StoreObjects) bool { return !bucketHas(fake, 100) && !bucketHas(fake, 1) })
	s.Kill()
	s.start()
	s.expectMessages("S", 140)
	s.replay(60, 99)
	s.replay(101, 200)
	s.must(s.js.DeleteStream(t.Context(), "S"))
	s.awaitObjects(func(o *monitor.StoreObjects) bool { return o.Objects == 0 && !bucketHas(fake, 101) })
}

func TestASealedStoreIsBackedUpAndRestoredUnderAnotherPrefix(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL), "key: secret")
	s.create(-1)
	s.publish(1, 200)
	prefix := s.awaitUploads(200).Prefix
	if bucketHas(fake, 1) {
		t.Error("an object has a message in plain text")
	}
	s.Stop()
	s.command("backup", "--out", "main.backup")

	restored := startTiered(t, tieredStore(fake.URL), "key: another")
	restored.Stop()
	restored.command("restore", "--from", s.Path("main.backup"))
	restored.start()
	if restored.awaitUploads(200).Prefix == prefix {
		t.Fatal("both stores have one prefix")
	}
	restored.replay(1, 200)
	restored.must(restored.js.DeleteStream(t.Context(), "S"))
	restored.awaitObjects(func(o *monitor.StoreObjects) bool { return o.Objects == 0 })
	s.start()
	s.replay(1, 200)
}

func TestMaxFileCountsLocalBytesAndMaxBytesCountsAll(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL), "max_file: 512KB")
	s.create(2 << 20)
	for seq := 0; seq < 600; seq += 60 {
		s.publish(seq+1, seq+60)
		s.awaitUploads(s.stream().CachedInfo().State.Msgs)
	}
	state := s.stream().CachedInfo().State
	account, err := s.js.AccountInfo(t.Context())
	s.must(err)
	if state.Bytes > 2<<20 || state.Bytes < 2<<20-8<<10 || account.Store != state.Bytes {
		t.Errorf("the stream has %d bytes, and the account %d", state.Bytes, account.Store)
	}
	s.replay(int(state.FirstSeq), 600)

	_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T"})
	s.must(err)
	fake.Fail(s3test.Throttle)
	stored := 0
	for ; err == nil && stored < 200; stored++ {
		_, err = s.js.Publish(t.Context(), "T", tieredBody(stored))
	}
	if err == nil || stored < 60 || !strings.Contains(err.Error(), "insufficient resources") {
		t.Fatalf("during an outage, message %d got: %v", stored, err)
	}
	fake.Fail(nil)
	poll.Until(t, func() error {
		_, err := s.js.Publish(t.Context(), "T", nil)
		return err
	})
}

func TestAnOutageIsReportedAndPublishingGoesOn(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 200)
	s.awaitUploads(200)
	began := s.stream().CachedInfo().State.FirstTime
	s.Stop()
	fake.Fail(s3test.Throttle)
	s.start()
	s.publish(201, 300)
	s.replay(190, 300)
	if state := s.stream().CachedInfo().State; state.Msgs != 300 || !state.FirstTime.Equal(began) {
		t.Errorf("state %+v", state)
	}
	answer, err := s.js.Conn().Request("$JS.API.STREAM.MSG.GET.S", []byte(`{"seq":1}`), natsgo.Patience)
	s.must(err)
	text := string(answer.Data)
	if !strings.Contains(text, "object store is unavailable") || strings.Contains(text, "bucket") {
		t.Errorf("the answer for an old message is %s", text)
	}
	s.awaitObjects(func(o *monitor.StoreObjects) bool { return !o.Online && o.Backlog > 0 })
	site := web.Of(s.Server, t)
	if health := site.Get("/healthz").Body; !strings.Contains(health, `"ok"`) || !strings.Contains(health, "SlowDown") {
		t.Errorf("/healthz says %s", health)
	}
	if !strings.Contains(site.Get("/metrics").Body, "\ngnatsd_storez_objects_online{") {
		t.Error("the metric is missing")
	}

	const attempts = 3 // of the client, after which the read has failed
	var refused atomic.Int32
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		if strings.HasPrefix(r.Header.Get("Range"), "bytes=8-") && refused.Add(1) <= 3*attempts {
			s3test.Throttle(w, r, service)
		} else {
			service.ServeHTTP(w, r)
		}
	})
	deliveries, err := s.js.Conn().SubscribeSync("deliveries")
	s.must(err)
	_, err = s.js.CreatePushConsumer(t.Context(), "S", jetstream.ConsumerConfig{
		Durable: "waiting", DeliverSubject: "deliveries", MaxAckPending: 1,
	})
	s.must(err)
	if m, err := deliveries.NextMsg(natsgo.Patience); err != nil || !slices.Equal(m.Data, tieredBody(1)) {
		t.Errorf("a consumer did not get the first message after the outage: %v", err)
	}
	fake.Fail(nil)
	batch, err := s.js.Conn().SubscribeSync(nats.NewInbox())
	s.must(err)
	s.must(s.js.Conn().PublishRequest("$JS.API.DIRECT.GET.S", batch.Subject, []byte(`{"seq":100,"batch":150}`)))
	for seq := 100; seq < 250; seq++ {
		if m, err := batch.NextMsg(natsgo.Patience); err != nil || !slices.Equal(m.Data, tieredBody(seq)) {
			t.Fatalf("message %d of a direct get: %v", seq, err)
		}
	}
	s.awaitUploads(300)
	s.replay(1, 300)
	hides(t, s.Server, s3test.SecretKey)
}

func TestHangingReadsOfOldMessagesHoldUpNothingRecent(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 200)
	s.awaitUploads(200)
	old, err := s.js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "old"})
	s.must(err)
	before := s.awaitObjects(func(*monitor.StoreObjects) bool { return true }).Gets
	fake.Fail(s3test.Hang)
	nc := s.js.Conn()
	for seq := range 100 {
		request := fmt.Appendf(nil, `{"seq":%d}`, seq+1)
		s.must(nc.PublishRequest("$JS.API.DIRECT.GET.S", nats.NewInbox(), request))
		s.must(nc.PublishRequest("$JS.API.STREAM.MSG.GET.S", nats.NewInbox(), request))
	}
	_, err = old.Fetch(10, jetstream.FetchMaxWait(natsgo.Patience))
	s.must(err)
	s.awaitObjects(func(o *monitor.StoreObjects) bool { return o.Gets > before })
	s.publish(201, 210)
	s.replay(200, 210)
	_, err = s.stream().GetMsg(t.Context(), 210)
	s.must(err)
	_, err = old.Info(t.Context())
	s.must(err)
	_, err = nc.Request("$JS.API.STREAM.MSG.GET.S", []byte(`{"seq":210}`), natsgo.Patience)
	s.must(err)
	if code := s.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestAKillDuringAnUploadLeavesNoObjectBehind(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	var once sync.Once
	arrived := make(chan string, 1)
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		if r.Method != http.MethodPut || strings.HasSuffix(r.URL.Path, "owner") {
			service.ServeHTTP(w, r)
			return
		}
		service.ServeHTTP(httptest.NewRecorder(), r)
		once.Do(func() { arrived <- strings.TrimPrefix(r.URL.Path, "/"+s3test.Bucket+"/") })
		s3test.Hang(w, r, service)
	})
	s.publish(1, 100)
	orphan := <-arrived
	s.Kill()
	fake.Fail(nil)
	s.start()
	s.awaitUploads(100)
	poll.Until(t, func() error {
		if slices.Contains(slices.Collect(maps.Keys(fake.Objects())), orphan) {
			return errors.New("the unconfirmed object is still there")
		}
		return nil
	})
	s.replay(1, 100)
}
