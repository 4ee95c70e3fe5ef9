package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// startWithLag starts a server with the bucket b. The direct gets of a key are answered as by a replica that is one
// message behind, and catches up after each answer. The returned function makes it fall behind again.
func startWithLag(t *testing.T, users, mappings string) (*site, func()) {
	s := start(t, strings.Replace(app(users), "jetstream: enabled",
		`jetstream: enabled, mappings { "$JS.API.DIRECT.GET.KV_b.>": "replica.>", `+mappings+" }", 1))
	js := s.jetStream()
	_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "b", History: 2})
	s.check(err)
	stream, err := js.Stream(t.Context(), "KV_b")
	s.check(err)
	var behind atomic.Uint64
	_, err = js.Conn().Subscribe("replica.>", func(m *nats.Msg) {
		info, err := stream.Info(t.Context())
		if err != nil {
			t.Error(err)
			return
		}
		query := fmt.Appendf(nil, `{"seq":%d}`, info.State.LastSeq-behind.Swap(0))
		if err := js.Conn().PublishRequest("$JS.API.DIRECT.GET.KV_b", m.Reply, query); err != nil {
			t.Error(err)
		}
	})
	s.check(err)
	s.check(js.Conn().Flush())
	return s, func() { behind.Store(1) }
}

func TestReplicaThatLagsDoesNotDecideAConditionalWrite(t *testing.T) {
	t.Parallel()
	s, fallBehind := startWithLag(t, "", "")
	const put, remove = "PUT /v1/kv/b/k", "DELETE /v1/kv/b/k"
	s.do("app", put, "").expect(200, "")
	s.do("app", put, "").expect(200, "")
	revision, exists := 2, true
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		current, previous := fmt.Sprintf(`"%d"`, revision), fmt.Sprintf(`"%d"`, revision-1)
		conditions := []struct {
			header, tags string
			isMet        bool
		}{
			{"If-Match", "*", exists},
			{"If-Match", current + `, "9999"`, exists},
			{"If-Match", previous + `, "9999"`, false},
			{"If-None-Match", "*", !exists},
			{"If-None-Match", current, !exists},
			{"If-None-Match", previous, true},
		}
		condition := conditions[random.IntN(len(conditions))]
		line, status := put, 200
		if random.IntN(2) == 0 {
			line, status = remove, 204
		}
		fallBehind()
		response := s.do("app", line, "", condition.header, condition.tags)
		if !condition.isMet {
			response.expect(412, "")
			continue
		}
		response.expect(status, "")
		revision++
		exists = line == put
	}
	s.do("app", put, "").expect(200, fmt.Sprintf(`{"revision":%d}`, revision+1))
}

func TestConditionalWritesWorkWithDirectGetsAlone(t *testing.T) {
	t.Parallel()
	direct := publisher("direct", "$JS.API.STREAM.INFO.*", "replica.>", "$KV.b.>")
	for name, test := range map[string]struct{ user, mappings string }{
		"the user may not ask the leader": {"direct", ""},
		"the leader is out of reach":      {"app", `"$JS.API.STREAM.MSG.GET.KV_b": nobody`},
		"the leader is silent":            {"app", `"$JS.API.STREAM.MSG.GET.KV_b": silent`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := startWithLag(t, direct, test.mappings)
			nc := s.jetStream().Conn()
			_, err := nc.SubscribeSync("silent")
			s.check(err)
			s.check(nc.Flush())
			s.do(test.user, "PUT /v1/kv/b/k", "", "If-None-Match", "*").expect(200, "")
			s.do(test.user, "PUT /v1/kv/b/k", "", "If-None-Match", "*").expect(412, "If-None-Match")
			s.do(test.user, "DELETE /v1/kv/b/k", "", "If-Match", "*").expect(204, "")
			s.do(test.user, "PUT /v1/kv/b/k", "", "If-None-Match", "*").expect(200, `{"revision":3}`)

			s.do("direct", "POST /v1/publish/last", "").expect(403, "")
			s.WaitFor(`"last"`)
			for _, line := range s.Log() {
				if text := fmt.Sprint(line); strings.Contains(text, "MSG.GET") {
					t.Error(text)
				}
			}
		})
	}
}
