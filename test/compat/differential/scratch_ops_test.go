package differential

import (
	"fmt"
	"maps"
	"time"
)

// The operations of this file work on a stream that they create and delete. Meanwhile the servers' states may differ,
// as they do while a timer runs.

// The names of that stream, of its consumer, and of its mirror or source.
const scratch, scratchConsumer, scratchCopy = "X", "X.c", "Y"

func failed(response any) bool { return field(response, "body", "error") != missing }

// withScratch calls use while the scratch stream exists, unless the servers refuse its settings.
func (g *generator) withScratch(settings object, use func()) {
	c := object{"name": scratch, "subjects": []string{prefix(scratch) + ".>"}}
	maps.Copy(c, settings)
	if failed(g.ask(api("stream create", "STREAM.CREATE."+scratch, c))) {
		return
	}
	use()
	g.ask(api("stream delete", "STREAM.DELETE."+scratch, nil))
}

func (g *generator) fillScratch(messages int) {
	for range messages {
		g.ask(publishing(g.subject(scratch), fmt.Sprint("m", g.next())))
	}
}

// scratchConsumerRequest creates or updates the scratch consumer.
func scratchConsumerRequest(operation string, settings object) request {
	c := object{"durable_name": "c", "ack_policy": "explicit", "ack_wait": time.Hour}
	maps.Copy(c, settings)
	return api(operation, "CONSUMER.CREATE."+scratchConsumer, object{"stream_name": scratch, "config": c})
}

// pullScratch returns the acknowledgement subjects of up to batch messages.
func (g *generator) pullScratch(batch int) (received []string) {
	for _, m := range list(g.send(g.account, pull(scratchConsumer, object{"batch": batch, "no_wait": true}))[0]) {
		if reply := field(m, "reply").(string); reply != "" {
			received = append(received, reply)
		}
	}
	return received
}

// sendUncompared sends a request whose response depends on timing.
func (r *run) sendUncompared(q request) {
	r.recordRequests(r.account, []request{q})
	for _, target := range r.targets {
		r.exchange(target, r.account, q)
	}
}

// await repeats a request until each server's response satisfies a condition, and returns those responses.
func (r *run) await(what string, q request, holds func(response any) bool) []any {
	r.record("wait until %s", what)
	responses := make([]any, len(r.targets))
	for i, target := range r.targets {
		r.eventually(func() error {
			responses[i] = r.exchange(target, r.account, q)[0]
			if !holds(responses[i]) {
				return fmt.Errorf("%s: not so in %s", target.name, encode(responses[i]))
			}
			return nil
		})
	}
	return responses
}

// resetAnyKindOfConsumer resets a consumer in the middle of its messages, and receives all that it has then.
func resetAnyKindOfConsumer(g *generator) {
	settings := object{"storage": pick(g, "file", "memory"), "max_msgs_per_subject": pick(g, -1, -1, 10)}
	g.withScratch(settings, func() {
		g.fillScratch(3 + g.IntN(5))
		g.converge()
		c := g.anyKindOfConsumer()
		if failed(g.ask(scratchConsumerRequest("consumer create", c))) {
			return
		}
		if c["deliver_subject"] == nil {
			received := g.pullScratch(1 + g.IntN(3))
			if len(received) > 0 && c["ack_policy"] != "none" && g.chance(60) {
				g.ask(request{operation: "acknowledge", subject: received[0]})
			}
		}
		g.fillScratch(g.IntN(4))
		body := object{}
		g.maybe(body, 40, "seq", 0, 1, 2, 4, 7, 100)
		response := g.ask(api("consumer reset", "CONSUMER.RESET."+scratchConsumer, body))
		switch due := int(number(response, "body", "num_pending")); {
		case failed(response):
		case c["deliver_subject"] == nil:
			g.pullScratch(20)
		case due > 0 && c["ack_policy"] != "flow_control": // whose requests have random subjects
			g.send(g.account, request{
				operation: "push", subject: c["deliver_subject"].(string), listen: true,
				complete: func(got []message) bool { return len(got) >= due },
			})
		}
	})
	g.converge()
}

func (g *generator) anyKindOfConsumer() object {
	c := object{"ack_policy": pick(g, "explicit", "explicit", "all", "none")}
	c["deliver_policy"] = pick(g, "all", "last", "new", "by_start_sequence", "by_start_time",
		"last_per_subject", "last_per_subject", "last_per_subject")
	g.maybe(c, 50, "filter_subjects", []string{"x.x.*"}, []string{"x.x.1", "x.y.>"})
	switch c["deliver_policy"] {
	case "by_start_sequence":
		c["opt_start_seq"] = pick(g, 1, 3)
	case "by_start_time":
		c["opt_start_time"] = pick(g, "2001-01-01T00:00:00Z", distantFuture)
	case "last_per_subject":
		if c["filter_subjects"] == nil {
			c["filter_subject"] = "x.>"
		}
	}
	g.maybe(c, 20, "mem_storage", true)
	g.maybe(c, 25, "deliver_subject", "deliver.X")
	if c["deliver_subject"] != nil && g.chance(30) {
		c["ack_policy"] = "flow_control"
		c["ack_wait"] = 0
	}
	return c
}

// awaitTimer does one of the steps that take a second, and so are rare.
func awaitTimer(g *generator) {
	pick(g, abandonConsumer, deliverToASchedule, copyThroughAConsumer)(g)
	g.converge()
}

// abandonConsumer answers a delivery after the consumer's inactive threshold, and waits until the consumer is gone.
func abandonConsumer(g *generator) {
	const threshold = 10 * time.Millisecond
	g.withScratch(nil, func() {
		g.fillScratch(1)
		c := object{"ack_policy": pick(g, "explicit", "all"), "inactive_threshold": time.Hour}
		g.maybe(c, 30, "backoff", []time.Duration{time.Hour, 2 * time.Hour})
		if failed(g.ask(scratchConsumerRequest("consumer create", c))) {
			return
		}
		received := g.pullScratch(1)
		if len(received) == 0 { // the account is at a limit
			return
		}
		c["inactive_threshold"] = threshold // the pending message keeps the consumer
		g.ask(scratchConsumerRequest("consumer update", c))
		time.Sleep(5 * threshold)
		g.read(g.account, api("consumer info", "CONSUMER.INFO."+scratchConsumer, nil))
		g.sendUncompared(request{
			subject: received[0], body: pick(g, "+ACK", "+TERM"),
			complete: func([]message) bool { return true }, // the deletion may overtake the confirmation
		})
		// Unlike a request for its info, this one does not wake the consumer.
		g.await("the consumer is gone", api("consumer names", "CONSUMER.NAMES."+scratch, nil), func(response any) bool {
			return number(response, "body", "total") == 0
		})
	})
}

// deliverToASchedule has the scheduler's headers stored on the subject of a schedule, without waiting for that one.
func deliverToASchedule(g *generator) {
	if g.account != "OPEN" {
		return
	}
	g.withScratch(object{"allow_msg_schedules": true, "storage": pick(g, "file", "memory")}, func() {
		g.ask(publishing("x.repeats", "", "Nats-Schedule: @every 1s", "Nats-Schedule-Target: x.out",
			"Nats-Schedule-Source: x.source"))
		g.sendUncompared(pick(g,
			publishing("x.once", "other", "Nats-Schedule: @at 2001-01-01T00:00:00Z", "Nats-Schedule-Target: x.repeats"),
			publishing("x.repeats", "other", "Nats-Schedule-Next: purge", "Nats-Scheduler: x.once"),
		))
		get := api("message get", "STREAM.MSG.GET."+scratch, object{"last_by_subj": "x.repeats"})
		g.await("x.repeats ends with other", get, func(response any) bool {
			return field(response, "body", "message", "data") == "other"
		})
	})
}

// copyThroughAConsumer lets a mirror or source use an existing consumer.
func copyThroughAConsumer(g *generator) {
	if g.account != "OPEN" {
		return
	}
	g.withScratch(nil, func() {
		g.fillScratch(2)
		policy := pick(g, "flow_control", "explicit", "all") // only nats-server refuses "none"
		g.ask(scratchConsumerRequest("consumer create",
			object{"ack_policy": policy, "ack_wait": 0, "deliver_subject": "deliver.X"}))
		g.withScratchCopy(object{"consumer": object{"name": "c", "deliver_subject": "deliver.X"}}, func() {
			g.compareCopy("copy through a consumer", 2)
		})
	})
}

// withScratchCopy calls use while a mirror or source of the scratch stream exists.
func (g *generator) withScratchCopy(l object, use func()) {
	l["name"] = scratch
	c := pick(g, object{"mirror": l}, object{"sources": []any{l}})
	c["name"] = scratchCopy
	if failed(g.ask(api("stream create", "STREAM.CREATE."+scratchCopy, c))) {
		return
	}
	use()
	g.ask(api("stream delete", "STREAM.DELETE."+scratchCopy, nil))
}

// linkInfo returns the state of the mirror or the first source in a stream's info.
func linkInfo(response any) any {
	if mirror := field(response, "body", "mirror"); mirror != missing {
		return mirror
	}
	return field(response, "body", "sources", "0")
}

// compareCopy waits until the scratch copy has an error or the origin's message last, and compares the outcomes.
func (g *generator) compareCopy(operation string, last uint64) {
	info := api(operation, "STREAM.INFO."+scratchCopy, nil)
	infos := g.await("the copy is complete or has an error", info, func(response any) bool {
		copied := max(number(response, "body", "state", "last_seq"), number(linkInfo(response), "seq"))
		return copied >= last && number(response, "body", "state", "messages") > 0 ||
			field(linkInfo(response), "error") != missing
	})
	err := g.differences(info, func(target int) any {
		// nats-server reads a stream's state before that of its sources, so the count in infos may be the older one.
		later := g.exchange(g.targets[target], g.account, info)[0]
		return object{
			"messages": field(later, "body", "state", "messages"),
			"error":    field(linkInfo(infos[target]), "error"),
		}
	})
	if err != nil {
		g.fail(err)
	}
}
