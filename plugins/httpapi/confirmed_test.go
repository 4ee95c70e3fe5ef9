package httpapi_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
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
