//go:build integration

package console

import (
	"fmt"
	"net/http"
	"testing"
)

func TestSkipEndsOnlyTheChosenMessage(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(`{user: clerk, password: pw, permissions: {publish: "$JS.API.>"}}`))
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s"]`)
	addStream(t, nc, "DEAD", `"subjects": ["dead"]`)
	addConsumer(t, nc, "S", "each", `"metadata": {"trellis.dead_letter": "dead"}`)
	addConsumer(t, nc, "S", "spent", `"max_deliver": 1`)
	request(t, nc, "$JS.API.CONSUMER.CREATE.S.all",
		`{"stream_name": "S", "config": {"durable_name": "all", "ack_policy": "all", "ack_wait": 3600000000000}}`)
	for range 3 {
		request(t, nc, "s", "x")
		request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.each", "")
		request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.all", "")
		pull(t, nc, "S.spent", "-NAK")
	}
	pending := func(consumer string) (seqs []uint64) {
		type row struct {
			Seq uint64 `json:"stream_seq"`
		}
		for _, r := range all[row](b, "unacked?stream=S&consumer="+consumer) {
			seqs = append(seqs, r.Seq)
		}
		return seqs
	}
	target := func(consumer string, seq int) object { return object{"stream": "S", "consumer": consumer, "seq": seq} }

	s.login("clerk").act("skip", target("each", 2)).is(http.StatusForbidden, "$JS.ACK.S.each.")
	b.act("skip", target("each", 2)).ok("Skipped message 2")
	b.eventually("dead-letters?stream=S&consumer=each", `"original_seq":"2"`, "skipped in the console")
	b.eventually("consumer?stream=S&consumer=each", `"num_ack_pending":2`)
	await(t, func() error {
		if seqs := pending("each"); fmt.Sprint(seqs) != "[1 3]" {
			return fmt.Errorf("pending: %v", seqs)
		}
		return nil
	})
	for _, seq := range []int{0, 2, 4} {
		b.act("skip", target("each", seq)).is(http.StatusConflict, "not pending")
	}

	b.act("skip", target("all", 2)).is(http.StatusConflict, "skip message 1 first")
	b.act("skip", target("all", 1)).ok()
	equal(t, "pending", pending("all"), []uint64{2, 3})

	b.act("skip", target("spent", 2)).ok()
	equal(t, "pending", pending("spent"), []uint64{1, 3})
}

func TestResetMovesAConsumerWithinItsStream(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(""))
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s"]`)
	addConsumer(t, nc, "S", "c", `"description": ""`)
	for i := range 3 {
		request(t, nc, "s", fmt.Sprint(i+1))
	}
	for _, seq := range []int{3, 1} {
		b.act("reset", object{"stream": "S", "consumer": "c", "seq": seq}).ok(fmt.Sprint("at message ", seq))
		equal(t, "next", request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.c", ""), seq)
	}
	b.act("reset", object{"stream": "S", "consumer": "c", "seq": 5}).is(http.StatusBadRequest, "future messages")
	b.act("reset", object{"stream": "S", "consumer": "c"}).is(http.StatusBadRequest, "at least 1")
	b.act("reset", object{"stream": "S", "consumer": "none", "seq": 1}).is(http.StatusNotFound)
	s.WaitFor(`"action":"reset"`)
}
