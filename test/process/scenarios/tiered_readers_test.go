//go:build integration

package scenarios

import (
	"bytes"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestAMaintenancePageIsNoProofOfAnUpload(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 100)
	s.awaitUploads(100)
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		if r.Method == http.MethodPut {
			fmt.Fprint(w, "<html>Back soon</html>")
		} else {
			service.ServeHTTP(w, r)
		}
	})
	s.publish(101, 200)
	s.WaitFor("the upload was acknowledged, but")
	s.replay(1, 200)
	fake.Fail(nil)
	s.awaitUploads(200)
	s.Kill()
	s.start()
	s.replay(1, 200)
}

// inbox returns a subscription for responses.
func (s *tieredServer) inbox() *nats.Subscription {
	s.t.Helper()
	sub, err := s.js.Conn().SubscribeSync(nats.NewInbox())
	s.must(err)
	return sub
}

func (s *tieredServer) next(sub *nats.Subscription) *nats.Msg {
	s.t.Helper()
	m, err := sub.NextMsg(natsgo.Patience)
	s.must(err)
	return m
}

// takeAway removes the objects that hold a text, and returns the function that puts them back.
func takeAway(fake *s3test.Fake, text []byte) (putBack func()) {
	taken := map[string][]byte{}
	for key, data := range fake.Objects() {
		if bytes.Contains(data, text) {
			taken[key] = data
			fake.Set(key, nil)
		}
	}
	return func() {
		for key, data := range taken {
			fake.Set(key, data)
		}
	}
}

func TestAHangingCounterStallsNoOther(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "S", Subjects: []string{"c.*"}, AllowMsgCounter: true, AllowAtomicPublish: true,
	})
	s.must(err)
	acks := s.inbox()
	increment := func(subject string, h nats.Header) {
		h.Set("Nats-Incr", "1")
		s.must(s.js.Conn().PublishMsg(&nats.Msg{Subject: subject, Reply: acks.Subject, Header: h}))
	}
	expect := func(want string) {
		t.Helper()
		if ack := string(s.next(acks).Data); !strings.Contains(ack, want) {
			t.Fatalf("ack %s, want %s", ack, want)
		}
	}
	increment("c.old", nats.Header{})
	expect(`"val":"1"`)
	for range 100 {
		increment("c.new", nats.Header{"Padding": {strings.Repeat("x", 4<<10)}})
		expect(`"val"`)
	}
	s.awaitUploads(100)
	s.Stop()
	s.start()
	acks = s.inbox()
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		<-released
		service.ServeHTTP(w, r)
	})
	for _, id := range []string{"a", "a", "b"} {
		increment("c.old", nats.Header{"Nats-Msg-Id": {id}})
	}
	increment("c.old", nats.Header{"Nats-Batch-Id": {"x"}, "Nats-Batch-Sequence": {"1"}, "Nats-Batch-Commit": {"1"}})
	increment("c.new", nats.Header{})
	expect("object store is unavailable")
	expect(`"val":"101"`)
	release()
	expect(`"val":"2"`)
	expect(`"duplicate":true`)
	expect(`"val":"3"`)
}

func TestSchedulesAreRecoveredAfterAnOutage(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "S", Subjects: []string{"S", "schedule", "tick"}, AllowMsgSchedules: true,
		RePublish: &jetstream.RePublish{Source: "tick", Destination: "fired"},
	})
	s.must(err)
	_, err = s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "schedule", Header: nats.Header{
		"Nats-Schedule": {"@every 1s"}, "Nats-Schedule-Target": {"tick"},
	}})
	s.must(err)
	s.publish(1, 100)
	s.awaitObjects(func(o *monitor.StoreObjects) bool { return o.Records > 0 })
	s.Stop()
	fake.Fail(s3test.Throttle)
	s.start()
	s.WaitFor("Schedules wait until the stream can be read")
	fired, err := s.js.Conn().SubscribeSync("fired")
	s.must(err)
	fake.Fail(nil)
	s.next(fired)
}

func TestReadersWaitOrFailWhileAnObjectIsAway(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 200)
	s.awaitUploads(200)
	putBack := takeAway(fake, tieredBody(100)[100:200])
	for subject, request := range map[string]string{
		"$JS.API.DIRECT.GET.S":      `{"seq":1,"batch":200}`,
		"$JS.API.STREAM.SNAPSHOT.S": `{"deliver_subject":"INBOX"}`,
	} {
		sub := s.inbox()
		request = strings.Replace(request, "INBOX", sub.Subject, 1)
		s.must(s.js.Conn().PublishRequest(subject, sub.Subject, []byte(request)))
		m := s.next(sub)
		for len(m.Data) > 0 {
			m = s.next(sub)
		}
		if m.Header.Get("Status") != "500" {
			t.Errorf("%s ends with %v", subject, m.Header)
		}
	}
	if _, err := s.stream().GetMsg(t.Context(), 100); err == nil || !strings.Contains(err.Error(), "cannot be read") {
		t.Errorf("a get: %v", err)
	}
	upstream := &jetstream.StreamSource{Name: "S"}
	copies := []jetstream.StreamConfig{
		{Name: "M", Mirror: upstream}, {Name: "C", Sources: []*jetstream.StreamSource{upstream}},
	}
	for _, config := range copies {
		config.Storage = jetstream.MemoryStorage
		_, err := s.js.CreateStream(t.Context(), config)
		s.must(err)
		s.awaitInfo("STREAM.INFO."+config.Name, "object is missing")
	}
	putBack()
	for _, config := range copies {
		s.awaitInfo("STREAM.INFO."+config.Name, `"messages":200,`)
	}
}

// awaitInfo waits until the response of an endpoint of the API contains a text.
func (s *streamServer) awaitInfo(endpoint, want string) {
	s.t.Helper()
	retry(s.t, func() error {
		m, err := s.js.Conn().Request("$JS.API."+endpoint, nil, natsgo.Patience)
		if err == nil && !strings.Contains(string(m.Data), want) {
			return fmt.Errorf("%s lacks %q: %s", endpoint, want, m.Data)
		}
		return err
	})
}

func TestAnInterestStreamSurvivesTheWrongBucketAndAbsentObjects(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Retention: jetstream.InterestPolicy})
	s.must(err)
	_, err = s.js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C", AckWait: time.Hour})
	s.must(err)
	s.publish(1, 200)
	s.awaitUploads(200)
	s.Stop()

	wrong := s3test.NewFake(t)
	s.configure(tieredStore(wrong.URL))
	refused := server.Launch(t, s.options)
	refused.WaitFor("it lacks the owner object")
	if code := refused.Wait(); code == 0 {
		t.Error("the server has not failed")
	}
	if objects := wrong.Objects(); len(objects) > 0 {
		t.Errorf("the wrong bucket has got %d objects", len(objects))
	}

	putBack := takeAway(fake, tieredBody(1)[100:200])
	s.configure(tieredStore(fake.URL))
	s.start()
	deliveries := s.inbox()
	s.must(s.js.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", deliveries.Subject, []byte("200")))
	s.awaitInfo("CONSUMER.INFO.S.C", "object is missing")
	s.expectMessages("S", 200)
	putBack()
	for seq := 1; seq <= 200; seq++ {
		if !bytes.Equal(s.next(deliveries).Data, tieredBody(seq)) {
			t.Fatalf("delivery %d is another message", seq)
		}
	}
}

// MQTT and NATS Streaming read streams through this client.
func TestAWalkPassesOverMessagesOnlyOnceTheyAreDeclaredLost(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 100)
	s.awaitUploads(100)
	takeAway(fake, tieredBody(1)[100:200])
	client := jsclient.Client{Transport: func(_ jsclient.Operation, subject string, body []byte) ([]byte, error) {
		m, err := s.js.Conn().Request(subject, body, natsgo.Patience)
		s.must(err)
		return m.Data, nil
	}}
	var visited []uint64
	visit := func(m *api.StoredMsg) bool {
		visited = append(visited, m.Seq)
		return true
	}
	if err := client.Walk("S", ">", 0, visit); err == nil || len(visited) > 0 {
		t.Fatalf("visited %v: %v", visited, err)
	}
	out, err := exec.Command(server.Binary(t), "store", "declare-lost", "-s", s.URL(""), "--stream", "S", "--yes").
		CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.must(client.Walk("S", ">", 0, visit))
	if len(visited) == 0 || int(visited[0])+len(visited) != 101 || bucketHas(fake, int(visited[0])-1) {
		t.Errorf("visited %v", visited)
	}
}
