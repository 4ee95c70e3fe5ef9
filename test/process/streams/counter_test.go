//go:build integration

package streams

import (
	"fmt"
	"testing"
)

func TestCounters(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	t.Run("spec 05 #103 counters add increments", func(t *testing.T) {
		c := c.in(t)
		c.create("C", `"subjects":["c.*"],"allow_msg_counter":true,"allow_direct":true,"allow_atomic":true`)
		const large = "123456789012345678901234567890"
		for i, step := range []struct{ increment, value string }{
			{"+5", "5"}, {"-20", "-15"}, {large, "123456789012345678901234567875"}, {"0", "123456789012345678901234567875"}, {"-" + large, "-15"},
		} {
			if ack := c.publish("c.a", "", "Nats-Incr: "+step.increment); ack.text != fmt.Sprintf(`{"stream":"C","seq":%d,"val":"%s"}`, i+1, step.value) {
				t.Error(ack.text)
			}
		}
		answer := c.exchange("$JS.API.DIRECT.GET.C.c.a", "")
		if string(answer.Data) != `{"val":"-15"}` || answer.Header.Get("Nats-Incr") != "-"+large {
			t.Errorf("%s, %v", answer.Data, answer.Header)
		}
		c.publish("c.b", "", "Nats-Incr: 1", "Nats-Msg-Id: once").has("val", "1")
		c.publish("c.b", "", "Nats-Incr: 1", "Nats-Msg-Id: once").has("val", "", "duplicate", "true", "seq", "6")
		c.publish("c.b", "", "Nats-Incr: 2", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1")
		c.publish("c.a", "", "Nats-Incr: 2", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 2")
		c.publish("c.b", "", "Nats-Incr: 3", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 3", commit).has("val", "", "count", "3", "seq", "9")
		c.publish("c.b", "", "Nats-Incr: 0").has("val", "6")
		c.publish("c.a", "", "Nats-Incr: 0").has("val", "-13")
		for _, test := range []struct {
			body string
			code int
			text string
			head []string
		}{
			{"", 10169, "message counter increment is missing", nil},
			{"x", 10170, "message counter has payload", []string{"Nats-Incr: 1"}},
			{"", 10171, "message counter increment is invalid", []string{"Nats-Incr: one"}},
			{"", 10171, "", []string{"Nats-Incr: 1", "Nats-Rollup: sub"}},
			{"", 10171, "", []string{"Nats-Incr: 1", "Nats-Expected-Last-Sequence: 1"}},
		} {
			c.publish("c.a", test.body, test.head...).isError(test.code, test.text)
		}
		c.create("NOT", "")
		c.publish("NOT", "", "Nats-Incr: 1").isError(10168, "message counters is disabled")

		last := c.done("STREAM.INFO.C", "").get("state/last_seq")
		c.done("STREAM.MSG.DELETE.C", `{"seq":`+last+`}`) // the one before counts again
		c.publish("c.a", "", "Nats-Incr: 1").has("val", "-12")
		c.done("STREAM.PURGE.C", `{"filter":"c.b"}`)
		c.publish("c.b", "", "Nats-Incr: 1").has("val", "1")
	})
	s.Kill()
	_, c = startIn(t, dir)
	c.publish("c.a", "", "Nats-Incr: 2").has("val", "-10")
	t.Run("a counter that is none", func(t *testing.T) {
		c := c.in(t)
		c.create("PLAIN", `"subjects":["plain"]`)
		c.stored("plain", "text")
		b := c.snapshot("PLAIN", "")
		c.done("STREAM.DELETE.PLAIN", "")
		c.restore("PLAIN", `{"config":{"name":"PLAIN","subjects":["plain"],"allow_msg_counter":true},"state":{}}`, b.content()).has("error", "")
		c.publish("plain", "", "Nats-Incr: 1").isError(10172, "message counter is broken")
	})
}

func TestSourcedCounters(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #125 sourced counters aggregate", func(t *testing.T) {
		c := c.in(t)
		for _, origin := range []string{"EU", "US"} {
			c.create(origin, `"subjects":["`+origin+`.*"],"allow_msg_counter":true`)
		}
		c.create("ALL", `"subjects":["all.*"],"allow_msg_counter":true,"sources":[`+
			`{"name":"EU","subject_transforms":[{"src":"EU.*","dest":"all.$1"}]},{"name":"US","subject_transforms":[{"src":"US.*","dest":"all.$1"}]}]`)
		c.create("COPY", `"subjects":["copy"],"sources":[{"name":"EU"}]`)
		for range 3 {
			c.stored("EU.a", "", "Nats-Incr: 2")
			c.stored("US.a", "", "Nats-Incr: 10")
		}
		c.holds(t, "ALL", "6")
		c.holds(t, "COPY", "3")
		c.publish("all.a", "", "Nats-Incr: 1").has("val", "37")
		if header := c.header("ALL", "7"); !contains(header, `Nats-Counter-Sources: {"EU":{"EU.a":"6"},"US":{"US.a":"30"}}`) {
			t.Error(header)
		}
		if header := c.header("COPY", "3"); !contains(header, "Nats-Incr: 2\r\n") || contains(header, "Nats-Counter-Sources") {
			t.Error(header)
		}
		c.done("STREAM.MSG.GET.COPY", `{"seq":3}`).has("message/data", "eyJ2YWwiOiI2In0=")
	})
}
