package httpapi_test

import (
	"fmt"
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
