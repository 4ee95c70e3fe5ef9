package httpapi_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
)

func TestETagIsTheRevisionWhateverSequenceTheValueCarries(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js, _ := s.createStream(jetstream.StreamConfig{
		FirstSeq: 100, RePublish: &jetstream.RePublish{Source: "orders.*", Destination: "$KV.b.{{wildcard(1)}}"},
	})
	_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "b"})
	s.check(err)
	s.store(js, "orders.k", "copy")
	const get, put = "GET /v1/kv/b/k", "PUT /v1/kv/b/k"
	poll.Until(t, func() error { return expectStatus(s.do("app", get, "").Response, 200) })
	for i, carried := range []string{"7", "no number", "", "1"} {
		tag := s.do("app", get, "").expect(200, "").Header.Get("ETag")
		if want := fmt.Sprintf(`"%d"`, 2*i+1); tag != want {
			t.Fatalf("the ETag is %s, want %s", tag, want)
		}
		s.do("app", get, "", "If-None-Match", tag).expect(304, "")
		s.do("app", put, "", "If-Match", tag, "Nats-Header-Nats-Sequence", carried).expect(200, "")
		s.do("app", put, "", "If-Match", "*", "Nats-Header-Nats-Sequence", carried).expect(200, "")
	}
}
