package httpapi_test

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// The transform holds a message until the test answers its question, which it does only after the responses.
func TestTimeoutEndsTheWaitBehindASlowTransform(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.Write("slow.js", `export default (m, ctx) => {
		if (ctx.ask("gate", "").text() === "refuse") return ctx.reject("late");
	};`)
	s.reload(app("") + `transforms: [{ name: slow, script: "slow.js", on: publish, subjects: ["*.slow", "$KV.b.slow"],
		timeout: "1m", limits: { timeout: "1m" }, grants: { ask: gate } }]`)
	nc := s.withData().Conn()
	gate := natsgo.Subscribe(t, nc, "gate")
	natsgo.Flush(t, nc)
	s.do("app", "PUT /v1/kv/b/k", "").expect(200, "")
	s.do("app", "POST /v1/store/orders.new", "").expect(200, "")
	for _, line := range []string{
		"POST /v1/publish/orders.slow", "POST /v1/request/orders.slow", "POST /v1/store/orders.slow",
		"PUT /v1/kv/b/slow", "DELETE /v1/kv/b/slow",
	} {
		for held := 0; held == 0; { // on a busy machine, the time may be up before the message is sent
			s.do("app", line+"?timeout=100ms", "x").expect(504, "no response")
			var err error
			held, _, err = gate.Pending()
			s.check(err)
		}
		s.do("app", "POST /v1/store/orders.new?timeout=10ms", "").expect(504, "no response")
		natsgo.Publish(t, nc, natsgo.Expect(t, gate, "gate", "").Reply, "refuse")
		s.do("app", "POST /v1/publish/a", "").expect(202, "") // the late refusal is not taken for this one's
		s.do("app", "GET /v1/kv/b/k", "").expect(200, "")
	}
	s.do("app", "POST /v1/store/orders.new", "").expect(200, `"seq":2`)
	s.awaitConnections(1)
}

func TestTimeoutEndsTheWaitForAnInboxThatAnotherRequestAwaits(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.Write("slow.js", `export default (m, ctx) => { ctx.ask("gate", ""); };`)
	s.reload(app("") + `transforms: [{ name: slow, script: "slow.js", on: publish, subjects: slow,
		timeout: "1m", limits: { timeout: "1m" }, grants: { ask: gate } }]`)
	nc := s.withData().Conn()
	gate := natsgo.Subscribe(t, nc, "gate")
	natsgo.Flush(t, nc)
	statuses := make(chan int, 2)
	begin := func(line string) { go func() { statuses <- s.do("app", line, "").StatusCode }() }
	begin("POST /v1/publish/slow?timeout=1m")
	question := natsgo.Expect(t, gate, "gate", "")
	begin("POST /v1/store/orders.new?timeout=1m")
	for range 5 {
		s.do("app", "POST /v1/store/orders.new?timeout=20ms", "").expect(504, "no response")
	}
	natsgo.Publish(t, nc, question.Reply, "")
	if a, b := <-statuses, <-statuses; min(a, b) != 200 || max(a, b) != 202 {
		t.Errorf("the patient requests get %d and %d", a, b)
	}
}
