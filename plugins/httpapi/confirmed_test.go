package httpapi_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
)

func TestIdempotencyKeyBelongsToItsUser(t *testing.T) {
	t.Parallel()
	s := startWith(t, `jetstream { store_dir: store }
		authorization { timeout: 30 }
		accounts {
			APP { jetstream: enabled, exports: [{ service: "orders.>" }]
				users: [{ user: app, password: secret }, { user: ann, password: secret }] }
			TENANT { users: [{ user: bob, password: secret }]
				imports: [{ service: { account: APP, subject: "orders.>" } }] }
		}`, "idempotency_header: ce-id")
	s.withData()
	sequence, revision := 0, 0
	for _, header := range []string{"Idempotency-Key", "ce-id"} {
		for _, user := range []string{"app", "ann", "bob"} {
			sequence++
			s.do(user, "POST /v1/store/orders.new", user, header, header).
				expect(200, fmt.Sprintf(`"seq":%d}`, sequence))
			s.do(user, "POST /v1/store/orders.new?inbox_prefix=_INBOX.other", user, header, header).
				expect(200, `"duplicate":true`)
		}
		for _, user := range []string{"app", "ann"} {
			revision++
			for range 2 {
				s.do(user, "PUT /v1/kv/b/k", user, header, header).expect(200, fmt.Sprintf(`"revision":%d}`, revision))
			}
		}
	}
	s.do("app", "POST /v1/store/orders.new", "", "Nats-Header-Nats-Msg-Id", "shared").expect(200, `"seq":7}`)
	s.do("ann", "POST /v1/store/orders.new", "", "Nats-Header-Nats-Msg-Id", "shared").expect(200, `"duplicate":true`)
}

// leave closes the response, and waits until the server has noticed that.
func (e *events) leave(stream jetstream.Stream) {
	e.t.Helper()
	e.check(e.body.Close())
	poll.Until(e.t, func() error {
		info, err := stream.Info(e.t.Context())
		if err == nil && info.State.Consumers > 0 {
			return errors.New("the reader's consumer still exists")
		}
		return err
	})
}

func TestReaderThatResumesInARecreatedStreamGetsAGap(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"app", "puller"} {
		for name, query := range map[string]string{"message": "", "position": "?after=now", "gap": "?after=1"} {
			t.Run(user+" after a "+name, func(t *testing.T) {
				t.Parallel()
				s := start(t, app(puller))
				js, stream := s.createStream(jetstream.StreamConfig{})
				s.store(js, "orders.a", "old", "old", "old")
				oldest := map[string]uint64{"message": 3, "position": 3, "gap": 4}[name] // each event's ID is 3
				s.check(stream.Purge(t.Context(), jetstream.WithPurgeSequence(oldest)))
				reader := s.events(user, ordersPath+query)
				id := reader.next().id
				reader.leave(stream)
				s.store(js, "orders.a", "4")
				reader = s.events(user, ordersPath, "Last-Event-ID", id)
				reader.expect("4", "4")
				reader.leave(stream)

				s.check(js.DeleteStream(t.Context(), "ORDERS"))
				s.createStream(jetstream.StreamConfig{})
				s.store(js, "orders.a", numbers(1, 5)...)
				s.events(user, ordersPath+"?after=4").expectGap(4, 1)
				reader = s.events(user, ordersPath, "Last-Event-ID", id)
				reader.expectGap(3, 1)
				reader.expect("1", "1")
			})
		}
	}
}

func TestReaderOfARecreatedStreamResumesInItWithoutAGap(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"app", "puller"} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			s := start(t, app(puller))
			for range 2 {
				js, stream := s.createStream(jetstream.StreamConfig{})
				s.store(js, "orders.a", "1")
				reader := s.events(user, ordersPath)
				reader.expect("1", "1")
				reader.leave(stream)
				s.store(js, "orders.a", "2")
				reader = s.events(user, ordersPath, "Last-Event-ID", "1")
				reader.expect("2", "2")
				reader.leave(stream)
				s.check(js.DeleteStream(t.Context(), "ORDERS"))
			}
		})
	}
}

func TestReaderWhoseLastMessageIsGoneResumesWithoutAGap(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"app", "puller"} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			s := start(t, app(puller))
			js, stream := s.createStream(jetstream.StreamConfig{MaxMsgsPerSubject: 1})
			s.store(js, "orders.a", "1")
			s.store(js, "orders.b", "2")
			reader := s.events(user, ordersPath)
			reader.expect("1", "1")
			reader.expect("2", "2")
			reader.leave(stream)
			s.store(js, "orders.b", "3")
			s.events(user, ordersPath, "Last-Event-ID", "2").expect("3", "3")
		})
	}
}

// A mirror keeps the sequences and the times of messages that are older than itself, as a restored stream does.
func TestReaderResumesInACopyOfItsStreamWithoutAGap(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"app", "puller"} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			const path = "/v1/streams/COPY/events"
			s := start(t, app(puller))
			js, _ := s.createStream(jetstream.StreamConfig{})
			config := jetstream.StreamConfig{Name: "COPY", Mirror: &jetstream.StreamSource{Name: "ORDERS"}}
			mirror, err := js.CreateStream(t.Context(), config)
			s.check(err)
			s.store(js, "orders.a", "1")
			reader := s.events(user, path)
			reader.expect("1", "1")
			reader.leave(mirror)

			s.check(js.DeleteStream(t.Context(), "COPY"))
			s.store(js, "orders.a", "2")
			_, err = js.CreateStream(t.Context(), config)
			s.check(err)
			all := s.events("app", path)
			all.expect("1", "1")
			all.expect("2", "2")
			s.events(user, path, "Last-Event-ID", "1").expect("2", "2")
		})
	}
}

func TestPromotedMirrorOfABucketTakesItsOwnWrites(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{
		Bucket: "copy", Mirror: &jetstream.StreamSource{Name: "b"},
	})
	s.check(err)
	s.do("app", "PUT /v1/kv/copy/k", "old").expect(200, "")
	s.events("app", "/v1/streams/KV_copy/events").expect("1", "old")
	const reader = "GET /v1/kv/copy/k?inbox_prefix=_INBOX.reader" // a login of its own
	s.do("app", reader, "").expect(200, "old")

	stream, err := js.Stream(t.Context(), "KV_copy")
	s.check(err)
	promoted := stream.CachedInfo().Config
	promoted.Mirror = nil
	promoted.MirrorDirect = false
	promoted.Subjects = []string{"$KV.copy.>"}
	_, err = js.UpdateStream(t.Context(), promoted)
	s.check(err)
	s.do("app", "PUT /v1/kv/copy/k", "new").expect(200, "")
	s.do("app", "GET /v1/kv/b/k", "").expect(200, "old")
	s.do("app", reader, "").expect(200, "new")
}
