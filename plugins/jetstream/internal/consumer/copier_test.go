package consumer_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/transform"
)

// The client of these tests plays the stream that stores the copies. These are its responses.
const (
	isStored = `{"stream":"T","seq":1}`
	isFull   = `{"stream":"T","error":{"code":503,"err_code":10077,"description":"the disk is full"}}`
	tooLarge = `{"stream":"T","error":{"code":400,"err_code":10054,"description":"message size exceeds maximum"}}`
)

// forwarding is durable for a consumer that forwards to the subject to.
func forwarding(pairs ...string) config { return durable(append(pairs, metakey.Forward, "to")...) }

func (s *stream) status(kind transfer.Kind) transfer.Status {
	s.t.Helper()
	elapse(0)
	all := s.Transfers()
	i := slices.IndexFunc(all, func(status transfer.Status) bool { return status.Kind == kind })
	s.equal("has a status", i >= 0, true)
	return all[i]
}

// expectStatus checks the backlog, for how long it has not moved, and a part of the last error.
func (s *stream) expectStatus(kind transfer.Kind, backlog int, waited time.Duration, failure string) {
	s.t.Helper()
	status := s.status(kind)
	s.equal("backlog", status.Backlog, backlog)
	s.equal("waits", !status.WaitingSince.IsZero(), backlog > 0)
	if backlog > 0 {
		s.equal("has waited", time.Since(status.WaitingSince), waited)
	}
	s.equal("has an error: "+status.LastError, status.LastError != "", failure != "")
	s.contains(status.LastError, failure)
}

// A copier is a forward or the dead letters of a consumer, which share their retries.
type copier struct {
	*stream
	kind   transfer.Kind
	target *inbox
	out    *inbox // of the messages that are to become dead letters
}

// copy adds messages that the copier has to publish on the subject to.
func (c *copier) copy(bodies ...string) {
	c.add(bodies...)
	if c.out != nil {
		c.answer("+TERM", c.out.take()...)
	}
}

func (c *copier) expectStatus(backlog int, waited time.Duration, failure string) {
	c.t.Helper()
	c.stream.expectStatus(c.kind, backlog, waited, failure)
}

func withEachCopier(t *testing.T, test func(*copier)) {
	kinds := map[string]transfer.Kind{"forward": transfer.Forward, "dead letters": transfer.DeadLetter}
	inEachCase(t, kinds, func(s *stream, kind transfer.Kind) {
		c := &copier{stream: s, kind: kind, target: s.listen("to")}
		if kind == transfer.Forward {
			s.create(forwarding())
		} else {
			s.create(pushed(api.AckExplicit, metakey.DeadLetter, "to"))
			c.out = s.listen("out")
		}
		test(c)
	})
}

func TestCopyIsDoneWhenAStreamHasAcknowledgedIt(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.expectStatus(0, 0, "")
		elapse(time.Minute)
		c.copy("1", "2")
		copies := c.target.expect("1", "2")
		elapse(2 * time.Second)
		c.expectStatus(2, 2*time.Second, "")
		c.answer(isStored, copies[1], copies[1])
		c.expectStatus(1, 0, "")
		c.answer(isStored, copies[0])
		c.expectStatus(0, 0, "")
		c.equal("memory", c.usedMemory(), 0)
		elapse(time.Minute)
		c.copy("3")
		c.expectStatus(1, 0, "")
		c.answer(isStored, c.target.expect("3")...)
		c.restart()
		elapse(time.Minute)
		c.target.expect()
		c.equal("log", c.log.take(), "[]")
	})
}

func TestCopyHasTheSameIDAfterARestartAndNoOtherCopyHasIt(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("same", "same")
		before := c.target.expect("same", "same")
		c.restart()
		after := c.target.expect("same", "same")
		id := func(m message) string { return m.field(wire.HeaderMsgID) }
		c.equal("IDs", []string{id(after[0]), id(after[1])}, []string{id(before[0]), id(before[1])})
		c.equal("differ", id(before[0]) != id(before[1]), true)
		c.equal("marked as inherited", strings.HasSuffix(after[1].reply, forward.InheritedMark), true)
		c.answer(isStored, before...) // to the earlier process
		c.expectStatus(2, 0, "")
	})
}

func TestOutageIsProbedWithTheOldestCopyAndTheOthersFollowInOrder(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1", "2", "3")
		c.answer(isFull, c.target.expect("1", "2", "3")...)
		for second := 1; second <= 61; second++ {
			elapse(time.Second)
			want := []string{"1"}
			if second%30 == 0 { // the oldest one may be the only one that fails
				want = []string{"1", "2", "3"}
			}
			c.answer(isFull, c.target.expect(want...)...)
			c.expectStatus(3, time.Duration(second)*time.Second, `stream "T": the disk is full`)
		}
		warnings := c.log.take()
		c.equal("warnings", len(warnings), 3)
		c.contains(warnings[0], "Failed to ", "the disk is full")
		elapse(time.Second)
		c.answer(isStored, c.target.expect("1")...)
		c.answer(isStored, c.target.expect("2", "3")...)
		c.expectStatus(0, 0, "")
		c.copy("4")
		c.expectStatus(1, 0, "")
	})
}

func TestFailedCopiesAreRetriedTogetherWhileOthersAreStored(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1", "2", "3")
		copies := c.target.expect("1", "2", "3")
		elapse(500 * time.Millisecond)
		c.answer(isFull, copies[0])
		c.answer("no ack", copies[1])
		c.answer(isStored, copies[2])
		c.expectStatus(2, 500*time.Millisecond, "the disk is full")
		elapse(500 * time.Millisecond)
		copies = c.target.expect("1", "2")
		c.answer(isStored, copies[0])
		c.expectStatus(1, time.Second, "not the acknowledgement of a stream")
	})
}

func TestResponseThatIsNoAcknowledgementIsReportedAndRetried(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.target.leave()
		c.copy("1")
		c.expectStatus(1, 0, "no stream captures the subject")
		c.target = c.listen("to")
		for i, r := range []struct{ status, failure string }{
			{"429 Too Many Requests", "status 429"},
			{"503", "no stream captures the subject"},
			{forward.StatusWithheld, "needs a service import"},
		} {
			elapse(time.Second)
			c.publish(message{subject: c.target.expect("1")[0].reply, header: statusBlock(r.status)})
			c.expectStatus(1, time.Duration(i+1)*time.Second, r.failure)
		}
	})
}

func TestLateAcknowledgementCountsAfterAnotherReceiverHasFailed(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1")
		copied := c.target.expect("1")[0]
		c.answer(isFull, copied)
		c.answer(tooLarge, copied)
		c.expectStatus(1, 0, "the disk is full")
		c.answer(isStored, copied)
		c.expectStatus(0, 0, "")
		elapse(time.Minute)
		c.target.expect()
	})
}

func TestTimeoutOfACopyGrowsUntilItCoversASlowLink(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy(strings.Repeat("x", 9*32_000)) // takes 9 s on the slow link
		c.target.take()
		var sentAt []int
		for second := 1; second <= 45; second++ {
			elapse(time.Second)
			if len(c.target.take()) > 0 {
				sentAt = append(sentAt, second)
			}
		}
		c.equal("retries", sentAt, []int{5, 15, 30, 45})
		c.expectStatus(1, 45*time.Second, "no stream has acknowledged")
	})
}

func TestCopyIsNotOverdueWhileEarlierOnesAreAnswered(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1", "2", "3", "4")
		copies := c.target.expect("1", "2", "3", "4")
		for _, m := range copies[:2] {
			elapse(4 * time.Second)
			c.answer(isStored, m)
		}
		elapse(4 * time.Second)
		c.target.expect()
		c.answer(isStored, copies[3]) // this one has overtaken the third
		elapse(time.Second)
		c.target.expect("3")
	})
}

func TestFailedCopyWaitsForTheResponsesToEarlierOnes(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1", "2")
		copies := c.target.expect("1", "2")
		c.answer(isFull, copies[1])
		elapse(3 * time.Second)
		c.target.expect()
		c.answer(isStored, copies[0])
		elapse(time.Second)
		c.target.expect("2")
	})
}

func TestCopyOfARemovedMessageIsForgotten(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1", "2")
		c.answer(isFull, c.target.expect("1", "2")...)
		c.check(c.stored.Remove(c.t.Context(), 1, false))
		elapse(time.Second)
		c.answer(isFull, c.target.expect("2")...)
		c.expectStatus(1, time.Second, "the disk is full")
		c.check(c.stored.Remove(c.t.Context(), 2, false))
		elapse(2 * time.Second)
		c.copy("3")
		c.expectStatus(1, 0, "")
	})
}

func TestCopierLimitsTheBytesOnTheirWay(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		for range 5 {
			c.copy(strings.Repeat("x", 1<<20))
		}
		copies := c.target.take()
		c.equal("copies", len(copies), 4)
		c.equal("MiB charged", c.usedMemory()>>20, 4)
		c.answer(isStored, copies[0])
		c.equal("further copies", len(c.target.take()), 1)
	})
}

func TestCopierWaitsForRoomAmongTheCopiesOfItsAccount(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		const others = 1 << 30
		c.budgets().Of(account).AddInFlight(others)
		c.copy("1")
		elapse(time.Second)
		c.target.expect()
		c.expectStatus(1, time.Second, "")
		c.budgets().Of(account).AddInFlight(-others)
		elapse(20 * time.Millisecond)
		c.target.expect("1")
	})
}

func TestCopyPassesAStreamImportOnlyOnce(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1")
		copied := c.target.expect("1")[0]
		c.contains(copied.reply, forward.NotImportedMark)
		c.publish(message{subject: copied.reply, header: statusBlock(forward.StatusImported)})
		c.expectStatus(1, 0, "")
		for range 2 {
			c.answer(isFull, copied)
			elapse(time.Second)
			copied = c.target.expect("1")[0]
			c.contains(copied.reply, forward.ImportedMark)
		}
		c.answer(isStored, copied)
		c.publish(message{subject: copied.reply, header: statusBlock(forward.StatusImported)}) // a late one
		c.expectStatus(0, 0, "")
	})
}

func TestOnlyTheMissingPartsOfASplitCopyAreRetried(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.install(transform.OnPublish, "to")
		c.copy("split")
		parts := c.target.expect("first", "second")
		c.equal("IDs differ", parts[0].field(wire.HeaderMsgID) != parts[1].field(wire.HeaderMsgID), true)
		c.answer(isStored, parts[0], parts[0])
		for range 2 {
			c.answer(isFull, parts[1])
			elapse(time.Second)
			parts[1] = c.target.expect("second")[0]
		}
		c.answer(isStored, parts[1])
		c.expectStatus(0, 0, "")
	})
}

func TestCopierEndsWithItsSetting(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1")
		c.target.expect("1")
		c.create(with(*c.info().Config, func(c *config) { c.Metadata = nil }))
		c.equal("transfers", len(c.Transfers()), 0)
		c.equal("memory", c.usedMemory(), 0)
		elapse(time.Minute)
		c.target.expect()
	})
}

func TestStatusCountsTheMessagesThatLimitsHaveRemoved(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{MaxMsgs: 2}}, func(s *stream) {
		s.create(with(forwarding(), func(c *config) { c.PauseUntil = time.Now().Add(time.Hour) }))
		s.add(numbers(1, 5)...)
		s.equal("status", s.status(transfer.Forward),
			transfer.Status{Kind: transfer.Forward, Account: account, Stream: "S", Name: "C", Backlog: 2, Missed: 3})

		s.create(named("D", pushed(api.AckExplicit, metakey.DeadLetter, "dead")))
		s.answer("+TERM", s.listen("out").expect("4", "5")...)
		s.add("6")
		s.equal("missed dead letters", s.status(transfer.DeadLetter).Missed, 1)
	})
}

func TestDeadLetterSaysWhereItComesFromAndWhy(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(pushed(api.AckExplicit, metakey.DeadLetter, "dead"), func(c *config) { c.MaxDeliver = 2 }))
		out, dead := s.listen("out"), s.listen("dead")
		s.addMessages(message{"s.x", "", headerBlock("Colour: red", "Nats-Expected-Stream: S"), "1"})
		s.add("2", "3", "4")
		received := out.expect("1", "2", "3", "4")
		s.answer("+TERM", received[1])
		s.answer("+TERM bad\r\nInjected: "+strings.Repeat("x", 2000), received[2])
		s.check(s.stored.Remove(s.t.Context(), 4, false))
		letters := dead.expect("2", "3")
		s.equal("reason", letters[0].field("Trellis-Reason"), "terminated")
		s.equal("injected", letters[1].field("Injected"), "")
		s.equal("is shortened", len(letters[1].field("Trellis-Reason"))/100, 10)
		s.answer(isStored, letters...)
		elapse(2 * ackWait)
		letter := dead.expect("1")[0]
		for name, want := range map[string]string{
			"Trellis-Stream": "S", "Trellis-Subject": "s.x", "Trellis-Sequence": "1", "Trellis-Consumer": "C",
			"Trellis-Deliveries": "2", "Trellis-Reason": "maximum deliveries", "Colour": "red",
			"Nats-Expected-Stream": "",
		} {
			s.equal(name, letter.field(name), want)
		}
		s.answer(tooLarge, letter) // it has nowhere else to go
		s.create(with(*s.info().Config, func(c *config) { c.Metadata[metakey.DeadLetter] = "larger" }))
		larger := s.listen("larger")
		elapse(time.Second)
		s.equal("header", larger.expect("1")[0].header, letter.header)
	})
}

func TestAtMost64DeadLettersAreOnTheirWay(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(pushed(api.AckExplicit, metakey.DeadLetter, "dead"))
		out, dead := s.listen("out"), s.listen("dead")
		s.add(numbers(1, 70)...)
		s.answer("+TERM", out.take()...)
		letters := dead.expect(numbers(1, 64)...)
		s.expectStatus(transfer.DeadLetter, 70, 0, "")
		s.answer(isFull, letters[0])
		s.answer(isStored, letters[1:3]...)
		dead.expect("65", "66")
	})
}

func TestForwardedCopyHasItsOriginAndOnlyTheFieldsThatSuitItsTarget(t *testing.T) {
	type route struct {
		from, to    string
		headersOnly bool
		want        metadata
	}
	inEachCase(t, map[string]route{
		"stream": {"s.a", "to", false, metadata{
			"Colour": "red", "Nats-Expected-Stream": "", "Trellis-Origin": "s.first,s.a",
			"Nats-Marker-Reason": "MaxAge",
			"Nats-TTL":           "", "Nats-Rollup": "", "Nats-Msg-Size": "", "Nmqtt-Pub": "0",
		}},
		"headers only":     {"s.a", "to", true, metadata{"Nats-Msg-Size": "4"}},
		"bucket to bucket": {"$KV.a.k", "$KV.b.k", false, metadata{"Nats-TTL": "5s", "Nats-Rollup": "sub"}},
		"out of a bucket":  {"$KV.a.k", "to", false, metadata{"Nats-TTL": "", "Nats-Rollup": ""}},
		"into a bucket":    {"s.a", "$KV.b.k", false, metadata{"Nats-TTL": "", "Nats-Rollup": ""}},
	}, func(s *stream, r route) {
		s.create(with(durable(metakey.Forward, r.to), func(c *config) { c.HeadersOnly = r.headersOnly }))
		target := s.listen(r.to)
		s.addMessages(message{r.from, "", headerBlock("Nmqtt-Pub:1", "Colour: red", "Nats-Expected-Stream: S",
			"Trellis-Origin: s.first", "Nats-Marker-Reason: MaxAge", "Nats-TTL: 5s", "Nats-Rollup: sub"), "body"})
		copies := target.take()
		s.equal("has the body", copies[0].body == "body", !r.headersOnly)
		for name, want := range r.want {
			s.equal(name, copies[0].field(name), want)
		}
	})
}

func TestForwardGivesUpOnlyOnWhatTheMessageItselfCauses(t *testing.T) {
	repeated := func(n int, field string) string { return headerBlock(slices.Repeat([]string{field}, n)...) }
	type failure struct {
		message  message
		response string // of the target; "" if no copy is sent
		reason   string // of the dead letter; "" for none
	}
	plain := message{subject: "s.a", body: "1"}
	rejection := `{"error":{"code":400,"err_code":10077,"description":"rejected by check: no"}}`
	inEachCase(t, map[string]failure{
		"full target":         {plain, isFull, ""},
		"too large":           {plain, tooLarge, "message size exceeds"},
		"rejected at ingest":  {plain, rejection, "rejected by check"},
		"seventh hop":         {message{"s.a", "", repeated(7, forward.HopField+": x"), "1"}, isFull, ""},
		"eighth hop":          {message{"s.a", "", repeated(8, forward.HopField+": x"), "1"}, "", "8 times"},
		"seventh dead letter": {message{"s.a", "", repeated(7, "Trellis-Reason: x"), "1"}, tooLarge, "message size"},
		"eighth dead letter":  {message{"s.a", "", repeated(8, "Trellis-Reason: x"), "1"}, tooLarge, ""},
		"dropped on publish":  {message{subject: "s.a", body: "drop"}, "", "dropped"},
		"rejected on publish": {message{subject: "s.a", body: "reject"}, "", "rejected by by-body: no"},
		"rate limit":          {message{subject: "s.a", body: "later"}, "", ""},
		"failure on publish":  {message{subject: "s.a", body: "fragile"}, "", ""},
	}, func(s *stream, c failure) {
		s.install(transform.OnPublish, "to")
		s.failing.Store(true)
		s.create(forwarding(metakey.DeadLetter, "dead"))
		target, dead := s.listen("to"), s.listen("dead")
		s.addMessages(c.message)
		copies := target.take()
		s.equal("is sent", len(copies) == 1, c.response != "")
		s.answer(c.response, copies...)
		if c.reason == "" {
			dead.expect()
			s.equal("backlog", s.status(transfer.Forward).Backlog, 1)
			return
		}
		s.contains(dead.expect(c.message.body)[0].field("Trellis-Reason"), c.reason)
		s.add("next")
		s.expectStatus(transfer.Forward, 1, 0, "")
	})
}

func TestForwardStopsACopyThatComesBack(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(forwarding())
		target := s.listen("to")
		s.add("1")
		copied := target.expect("1")[0]
		s.answer(isStored, copied)
		s.addMessages(message{"s.a", "", copied.header, "1"})
		target.expect()
		s.expectStatus(transfer.Forward, 1, 0, "form a cycle")
		s.create(durable(metakey.Forward, "elsewhere"))
		elsewhere := s.listen("elsewhere")
		elapse(ackWait)
		s.equal("hops", len(elsewhere.expect("1")[0].fields(forward.HopField)), 2)
	})
}

func TestRefusedForwardFollowsBackoffAndMaxDeliverButAnOutageDoesNotCount(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(forwarding(metakey.DeadLetter, "dead"), func(c *config) {
			c.MaxDeliver = 4
			c.Backoff = []time.Duration{time.Millisecond, 7 * time.Second}
		}))
		target, dead := s.listen("to"), s.listen("dead")
		s.add("1")
		for range 10 {
			s.answer(isFull, target.expect("1")...)
			elapse(time.Second)
		}
		for _, delay := range []time.Duration{time.Second, 7 * time.Second, 7 * time.Second} {
			s.answer(tooLarge, target.expect("1")...)
			elapse(delay - 10*time.Millisecond)
			target.expect()
			elapse(10 * time.Millisecond)
		}
		dead.expect()
		s.publish(message{subject: target.expect("1")[0].reply, header: statusBlock("413 Too Large")})
		s.equal("deliveries", dead.expect("1")[0].field("Trellis-Deliveries"), "4")
	})
}

func TestForwardAppliesTheConsumersTransform(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(forwarding(metakey.Transform, "by-body", metakey.DeadLetter, "dead"), func(c *config) {
			c.SampleFreq = "100"
		}))
		target, dead, metrics := s.listen("to"), s.listen("dead"), s.listen("$JS.EVENT.METRIC.>")
		s.failing.Store(true)
		s.add("secret", "drop", "split", "reject", "fragile")
		copies := target.expect("masked", "first", "second")
		s.equal("ID of a part", copies[2].field(wire.HeaderMsgID), copies[1].field(wire.HeaderMsgID)+".1")
		s.answer(isStored, append(copies, dead.expect("reject")...)...)
		metrics.expectEvents("ACK", "ACK")
		s.equal("last delivery", s.info().Delivered.LastActive.Equal(time.Now()), true)
		s.expectStatus(transfer.Forward, 1, 0, "transform has failed")
		s.equal("memory", s.usedMemory(), 0)
		s.failing.Store(false)
		elapse(time.Second)
		s.answer(isStored, target.expect("fragile")...)

		s.removed.Store(true)
		s.add("6")
		elapse(3 * time.Second)
		s.expectStatus(transfer.Forward, 1, 3*time.Second, "no such transform")
		s.removed.Store(false)
		elapse(time.Second)
		target.expect("6")
		s.expectStatus(transfer.Forward, 1, 0, "")
	})
}

func TestForwardGoesOnBeyondOnePageAndStartsAgainAtAReset(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add(numbers(1, 600)...)
		target := s.listen("to")
		c := s.create(forwarding())
		before := target.expect(numbers(1, 600)...)
		must(c.Reset(s.t.Context(), 600))
		s.answer(isStored, before[599])
		s.expectStatus(transfer.Forward, 1, 0, "")
		s.answer(isStored, target.take()...) // the message may be sent twice, with the same ID
		s.expectProgress(progress{floor: 600, delivered: 600})
		s.equal("memory", s.usedMemory(), 0)
	})
}

func TestCopiersReportAStoreThatCannotBeRead(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.copy("1")
		c.target.expect("1")
		c.Close()
		c.reload()
		c.store.unreadable.Store(true)
		c.serveStored()
		elapse(2 * time.Second)
		c.expectStatus(1, 2*time.Second, "messages are unavailable")
		c.store.unreadable.Store(false)
		elapse(3 * time.Second)
		c.target.expect("1")
	})
}

func TestForwardThatAnEarlierVersionHasStoredWaitsForAnUpdateByAPermittedUser(t *testing.T) {
	onStream(t, func(s *stream) {
		document := fmt.Sprintf(`{"config":{"durable_name":"C","name":"C","ack_policy":"explicit","max_waiting":512,`+
			`"metadata":{%q:"to"}}}`, metakey.Forward)
		must(s.stored.AddConsumer(s.t.Context(), "C", engine.ConsumerSettings{AckWait: ackWait}, []byte(document)))
		s.restart()
		target := s.listen("to")
		s.add("1")
		s.expectStatus(transfer.Forward, 1, 0, "update the consumer")
		s.pull("1").expect("1")
		_, err := s.request(forwarding(), api.CreateOrUpdate, consumer.Requester{})
		s.contains(err, "may not publish")
		target.expect()
		s.create(forwarding())
		target.expect("1")
	})
}

func TestOutageKeepsItsAgeWhileLimitsReplaceTheFailedMessages(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{MaxMsgs: 1}}, func(s *stream) {
		s.create(forwarding())
		for second := range 5 {
			s.add(fmt.Sprint(second))
			s.expectStatus(transfer.Forward, 1, time.Duration(second)*time.Second, "no stream captures")
			elapse(time.Second)
		}
	})
}

func TestForwardRefusesAMessageWhoseSubjectItCannotMap(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(durable(metakey.Forward, "to.{{split(1,-)}}"), func(c *config) { c.FilterSubject = "s.*" }))
		s.add("s.- 1")
		s.expectStatus(transfer.Forward, 1, 0, "mapped subject is invalid")
	})
}

func TestCopyIsDoneWhenANewTransformLeavesOutItsFailedPart(t *testing.T) {
	withEachCopier(t, func(c *copier) {
		c.install(transform.OnPublish, "to")
		c.failing.Store(true)
		c.copy("halves")
		parts := c.target.expect("first", "second")
		c.answer(isStored, parts[0])
		c.answer(isFull, parts[1])
		c.failing.Store(false)
		elapse(time.Second)
		c.target.expect()
		c.expectStatus(0, 0, "")
	})
}
