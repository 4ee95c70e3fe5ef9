package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
)

func TestRepeatedWriteOfAKeyIsAppliedOnce(t *testing.T) {
	t.Parallel()
	sites, _ := startCluster(t, app(""))
	s := sites[0]
	js := s.jetStream()
	const id = "Idempotency-Key"
	for _, replicas := range []int{1, 3} {
		config := jetstream.KeyValueConfig{Bucket: fmt.Sprint("r", replicas), Replicas: replicas}
		poll.Until(t, func() error {
			_, err := js.CreateKeyValue(t.Context(), config)
			return err
		})
		put, remove := "PUT /v1/kv/"+config.Bucket, "DELETE /v1/kv/"+config.Bucket
		expectRevision := func(want int, key string, header ...string) {
			t.Helper()
			s.do("app", put+key, "value", header...).expect(200, fmt.Sprintf(`{"revision":%d}`, want))
		}
		expectRevision(1, "/a", id, "1")
		expectRevision(2, "/a")
		expectRevision(1, "/a", id, "1")
		expectRevision(3, "/b", id, "1")

		s.do("app", remove+"/a", "", id, "1").expect(204, "")
		expectRevision(5, "/a")
		s.do("app", remove+"/a", "", id, "1").expect(204, "")
		expectRevision(6, "/a", id, "2", "If-Match", `"5"`)
		expectRevision(6, "/a", id, "2", "If-Match", "*")

		s.do("app", put+"/a", "", id, "3", "If-Match", `"1"`).expect(412, "") // which does not use the ID up
		expectRevision(7, "/a", id, "3", "If-Match", `"6"`)
		s.do("app", remove+"/b", "").expect(204, "")
		expectRevision(9, "/b", id, "4", "If-None-Match", "*") // its first attempt meets the deletion's revision
		s.do("app", put+"/b", "", id, "5", "If-None-Match", "*").expect(412, "")
		s.do("app", put+"/a", "", id, "6", "Nats-Header-Nats-Msg-Id", "7").expect(400, "different values")
	}
}

func TestQuotesOfAnIdempotencyKeyAreSyntax(t *testing.T) {
	t.Parallel()
	s := startWith(t, app(""), "idempotency_header: ce-id")
	stream, err := s.withData().Stream(t.Context(), "ORDERS")
	s.check(err)
	const id, line = "Idempotency-Key", "POST /v1/store/orders.new"
	for i, test := range []struct{ quoted, bare string }{
		{`"k"`, `k`}, {`"a b"`, `a b`}, {`"a\"b"`, `a"b`}, {`"a\\b"`, `a\b`}, {`"é"`, `é`},
		// These are no quoted strings, or a header could not hold their content.
		{`"k`, `"k`}, {`"a"b"`, `"a"b"`}, {`"a\b"`, `"a\b"`}, {`" k"`, `" k"`},
	} {
		sequence := uint64(i + 1)
		s.do("app", line, "", id, test.quoted).expect(200, fmt.Sprintf(`"seq":%d}`, sequence))
		s.do("app", line, "", id, test.bare).expect(200, `"duplicate":true`)
		s.do("app", line, "", id, test.bare, id, test.quoted).expect(200, `"duplicate":true`)
		m, err := stream.GetMsg(t.Context(), sequence)
		s.check(err)
		if _, got, _ := strings.Cut(m.Header.Get(jetstream.MsgIDHeader), " "); got != test.bare {
			t.Errorf("%s gives the ID %s", test.quoted, got)
		}
		for _, key := range []string{test.quoted, test.bare} {
			s.do("app", "PUT /v1/kv/b/k", "", id, key).expect(200, fmt.Sprintf(`"revision":%d}`, 2*i+1))
			s.do("app", "DELETE /v1/kv/b/k", "", id, key).expect(204, "")
		}
	}
	s.do("app", line, "", "ce-id", `"k"`).expect(200, `"seq":10}`) // only Idempotency-Key has this syntax
	s.do("app", line, "", id, `"own"`, "Nats-Header-Nats-Msg-Id", `"own"`).expect(200, `"seq":11}`)
	s.do("app", line, "", id, `""`).expect(200, `"seq":12}`)
	s.do("app", line, "", id, `""`).expect(200, `"seq":13}`)
	s.do("app", line, "", id, `"bare"`, "Nats-Header-Nats-Msg-Id", "bare").expect(200, `"seq":14}`)
}
