//go:build integration

package streams

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// header returns the header block of a stored message.
func (c *client) header(stream, seq string) string {
	c.Helper()
	block, err := base64.StdEncoding.DecodeString(c.done("STREAM.MSG.GET."+stream, `{"seq":`+seq+`}`).get("message/hdrs"))
	if err != nil {
		c.Fatal(err)
	}
	return string(block)
}

func TestPublish(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	t.Run("spec 05 #88 shape of publish acks", func(t *testing.T) {
		c := c.in(t)
		c.create("ACK", `"max_msg_size":3`)
		if ack := c.publish("ACK", "x"); ack.text != `{"stream":"ACK","seq":1}` {
			t.Error(ack.text)
		}
		if ack := c.publish("ACK", "xxxx"); ack.text != `{"error":{"code":400,"err_code":10054,"description":"message size exceeds maximum allowed"},"stream":"ACK","seq":0}` {
			t.Error(ack.text)
		}
	})
	t.Run("spec 05 #89 no_ack streams never reply", func(t *testing.T) {
		c := c.in(t)
		c.create("MUTE", `"no_ack":true,"max_msg_size":3`)
		c.unanswered("MUTE", "x")
		c.unanswered("MUTE", "xxxx")
		c.done("STREAM.INFO.MUTE", "").has("state/messages", "1")
	})
	t.Run("spec 05 #90 publish without a stream gets 503", func(t *testing.T) { c.in(t).nobody("nobody.here", "x") })
	t.Run("spec 05 #91 expectation headers are checked", func(t *testing.T) {
		c := c.in(t)
		c.create("EXP", `"subjects":["e.*"]`)
		c.stored("e.a", "")
		c.stored("e.b", "", "Nats-Msg-Id: id2")
		for _, test := range []struct {
			header, text string
			code         int
		}{
			{"Nats-Expected-Stream: OTHER", "expected stream does not match", 10060},
			{"Nats-Expected-Last-Sequence: 1", "wrong last sequence: 2", 10071},
			{"Nats-Expected-Last-Sequence: abc", "wrong last sequence: 2", 10071},
			{"Nats-Expected-Last-Subject-Sequence: 2", "wrong last sequence: 1", 10071},
			{"Nats-Expected-Last-Subject-Sequence: 0", "wrong last sequence: 1", 10071},
			{"Nats-Expected-Last-Msg-Id: other", "wrong last msg ID: id2", 10070},
		} {
			c.publish("e.a", "", test.header).isError(test.code, test.text)
		}
		c.publish("e.new", "", "Nats-Expected-Last-Subject-Sequence: 3").isError(10071, "wrong last sequence: 0")
		c.stored("e.a", "", "Nats-Expected-Stream: EXP", "Nats-Expected-Last-Sequence: 2", "Nats-Expected-Last-Subject-Sequence: 1", "Nats-Expected-Last-Msg-Id: id2")
		c.stored("e.new", "", "Nats-Expected-Last-Subject-Sequence: 0", "Nats-Expected-Last-Sequence: ")
		c.done("STREAM.PURGE.EXP", `{"filter":"e.new"}`)
		c.stored("e.new", "", "Nats-Expected-Last-Subject-Sequence: 0")
	})
	t.Run("spec 05 #92 expected sequence for a wildcard subject", func(t *testing.T) {
		c := c.in(t)
		c.create("WILD", `"subjects":["w.>"]`)
		c.stored("w.a.1", "")
		c.stored("w.b.1", "")
		const other = "Nats-Expected-Last-Subject-Sequence-Subject: "
		c.publish("w.c", "", "Nats-Expected-Last-Subject-Sequence: 1", other+"w.*.1").isError(10071, "wrong last sequence: 2")
		c.stored("w.c", "", "Nats-Expected-Last-Subject-Sequence: 2", other+"w.*.1")
		c.stored("w.c", "", "Nats-Expected-Last-Subject-Sequence: 1", other+"w.a.1")
		c.stored("w.c", "", "Nats-Expected-Last-Subject-Sequence: 0", other+"else.where")
		c.publish("w.c", "", other+"w.a.1").isError(10193, "missing sequence for expected last sequence per subject")
	})
	t.Run("spec 05 #94 id is accepted again after the window", func(t *testing.T) {
		c := c.in(t)
		c.create("IDS", `"duplicate_window":100000000`)
		c.stored("IDS", "", "Nats-Msg-Id: a")
		until(t, "the id is forgotten", func() bool { return c.publish("IDS", "", "Nats-Msg-Id: a").get("duplicate") == "" })
		c.create("COPY", `"subjects":["copy"],"sources":[{"name":"NOPE"}]`)
		c.stored("copy", "", "Nats-Msg-Id: a")
		if seq := c.stored("copy", "", "Nats-Msg-Id: a"); seq != "2" {
			t.Errorf("a stream with sources recognised a duplicate: %s", seq)
		}
	})
	t.Run("spec 05 #95 order of publish checks", func(t *testing.T) {
		c := c.in(t)
		c.create("ORDER", "")
		c.stored("ORDER", "", "Nats-Msg-Id: a")
		c.publish("ORDER", "", "Nats-Msg-Id: a", "Nats-Expected-Stream: X").isError(10060, "")
		c.publish("ORDER", "", "Nats-Msg-Id: a", "Nats-Expected-Last-Msg-Id: x").has("duplicate", "true", "seq", "1")
		c.publish("ORDER", "", "Nats-Msg-Id: a", "Nats-Expected-Last-Sequence: 9").isError(10071, "")
		c.publish("ORDER", "", "Nats-Msg-Id: a", "Nats-Rollup: x").has("duplicate", "true")
	})
	t.Run("spec 05 #96 headers are stored unchanged", func(t *testing.T) {
		c := c.in(t)
		c.create("HDR", "")
		w := wire.Ready(t, s.Addr(), `"headers":true`)
		for i, test := range []struct{ sent, kept string }{
			{"NATS/1.0\r\nb: 1\r\nNats-Expected-Stream: HDR\r\nB:2 \r\nb: 1\r\n\r\n", "NATS/1.0\r\nb: 1\r\nNats-Expected-Stream: HDR\r\nB:2 \r\nb: 1\r\n\r\n"},
			{"NATS/1.0\r\nA: b\r\nNats-Request-Info: {}\r\nC: d\r\n\r\n", "NATS/1.0\r\nA: b\r\nC: d\r\n\r\n"},
			{"NATS/1.0 503 No\r\nA: b\r\n\r\n", "NATS/1.0\r\nA: b\r\n\r\n"},
			{"NATS/1.0 100\r\n\r\n", ""},
		} {
			w.Send(fmt.Sprintf("HPUB HDR %d %d\r\n%s\r\n", len(test.sent), len(test.sent), test.sent))
			seq := fmt.Sprint(i + 1)
			until(t, "the message is stored", func() bool { return c.call("STREAM.MSG.GET.HDR", `{"seq":`+seq+`}`).get("error") == "" })
			if kept := c.header("HDR", seq); kept != test.kept {
				t.Errorf("%q is kept as %q", test.sent, kept)
			}
		}
	})
	t.Run("spec 05 #97 header and message size limits", func(t *testing.T) {
		c := c.in(t)
		c.create("BIG", "")
		c.stored("BIG", "", "A: "+strings.Repeat("x", 65535-len("NATS/1.0\r\nA: \r\n\r\n")))
		c.publish("BIG", "", "A: "+strings.Repeat("x", 65536-len("NATS/1.0\r\nA: \r\n\r\n"))).isError(10097, "header size exceeds maximum allowed of 64k")
		c.create("SMALL", `"max_msg_size":30`)
		c.stored("SMALL", "0123456789", "A: b")
		c.publish("SMALL", "0123456789abc", "A: b").isError(10054, "message size exceeds maximum allowed")
	})
	t.Run("spec 05 #98 publishers cannot set the source header", func(t *testing.T) {
		c := c.in(t)
		c.create("SRC", "")
		c.publish("SRC", "", "Nats-Stream-Source: X 1").isError(10227, "message stream source header is not allowed")
	})
	t.Run("spec 05 #99 rollup purges earlier messages", func(t *testing.T) {
		c := c.in(t)
		c.create("ROLL", `"subjects":["r.*"],"allow_rollup_hdrs":true`)
		for _, name := range []string{"r.a", "r.a", "r.b"} {
			c.stored(name, "")
		}
		c.stored("r.a", "", "Nats-Rollup: SUB")
		c.done("STREAM.INFO.ROLL", `{"subjects_filter":">"}`).has("state/subjects", `{"r.a":1,"r.b":1}`)
		c.publish("r.a", "", "Nats-Rollup: some").isError(10111, `rollup value invalid: "some"`)
		c.stored("r.*", "", "Nats-Rollup: sub") // clients purge the keys of a bucket that match so
		c.done("STREAM.INFO.ROLL", `{"subjects_filter":">"}`).has("state/subjects", `{"r.*":1}`)
		c.stored("r.c", "", "Nats-Rollup: all")
		c.done("STREAM.INFO.ROLL", "").has("state/messages", "1", "state/first_seq", "6")
		c.create("FLAT", "")
		c.publish("FLAT", "", "Nats-Rollup: sub").isError(10111, "rollup not permitted")
	})
	t.Run("spec 05 #107 fast batch needs allow_batched", func(t *testing.T) {
		c := c.in(t)
		c.create("FAST", "")
		inbox := nats.NewInbox() + ".id.10.ok.1.2.$FI"
		sub := natsgo.Subscribe(t, c.Conn, inbox)
		if err := c.PublishRequest("FAST", inbox, nil); err != nil {
			t.Fatal(err)
		}
		m, err := sub.NextMsg(natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		document{t, string(m.Data)}.isError(10205, "batch publish is disabled")
	})
	t.Run("spec 05 #110 republish adds headers and precedes the ack", func(t *testing.T) {
		c := c.in(t)
		c.create("REP", `"subjects":["rep.*"],"republish":{"src":"rep.*","dest":"again.{{wildcard(1)}}"}`)
		c.create("REPH", `"subjects":["reph"],"republish":{"src":"reph","dest":"bare","headers_only":true}`)
		all := natsgo.Subscribe(t, c.Conn, "again.*")
		bare := natsgo.Subscribe(t, c.Conn, "bare")
		c.stored("rep.x", "one", "A: b")
		c.stored("rep.y", "two")
		c.stored("rep.x", "three")
		for _, want := range []struct{ subject, body, seq, last string }{{"again.x", "one", "1", "0"}, {"again.y", "two", "2", "0"}, {"again.x", "three", "3", "1"}} {
			m := natsgo.Expect(t, all, want.subject, want.body)
			h := m.Header
			if h.Get("Nats-Stream") != "REP" || h.Get("Nats-Sequence") != want.seq || h.Get("Nats-Last-Sequence") != want.last ||
				h.Get("Nats-Subject") != strings.Replace(want.subject, "again", "rep", 1) || h.Get("Nats-Time-Stamp") == "" || m.Reply != "" {
				t.Errorf("%v", m)
			}
		}
		c.stored("reph", "four")
		if m := natsgo.Expect(t, bare, "bare", ""); m.Header.Get("Nats-Msg-Size") != "4" {
			t.Error(m)
		}
		// One subscription for both shows the order.
		inbox := "again.inbox"
		sub := natsgo.Subscribe(t, c.Conn, "again.>")
		if err := c.PublishRequest("rep.z", inbox, []byte("five")); err != nil {
			t.Fatal(err)
		}
		natsgo.Expect(t, sub, "again.z", "five")
		natsgo.Expect(t, sub, inbox, `{"stream":"REP","seq":4}`)
	})
	t.Run("spec 05 #111 subject transform changes the stored subject", func(t *testing.T) {
		c := c.in(t)
		for i, test := range []struct{ source, destination, sent, stored string }{
			{"t.*.*", "x.$2.$1", "t.a.b", "x.b.a"}, {"t.*.*", "x.{{wildcard(2)}}", "t.a.b", "x.b"}, {"t.>", "x.>", "t.a.b", "x.a.b"},
			{"t.*.*", "x.{{partition(5,1,2)}}", "t.a.b", ""}, {"t.*", "x.{{split(1,-)}}", "t.a-b", "x.a.b"},
			{"t.*", "x.{{SplitFromLeft(1,2)}}", "t.abcd", "x.ab.cd"}, {"t.*", "x.{{splitFromRight(1,1)}}", "t.abcd", "x.abc.d"},
			{"t.*", "x.{{sliceFromLeft(1,2)}}", "t.abcde", "x.ab.cd.e"}, {"t.*", "x.{{sliceFromRight(1,2)}}", "t.abcde", "x.a.bc.de"},
			{"t.*", "x.{{left(1,2)}}", "t.abc", "x.ab"}, {"t.*", "x.{{right(1,2)}}", "t.abc", "x.bc"}, {"t.*", "x.{{random(1)}}", "t.a", "x.0"},
			{"t.other", "x", "t.a", "t.a"}, {"", "x.>", "t.a", "x.t.a"}, {"t.*", "", "t.a", "t.a"},
		} {
			name := fmt.Sprint("T", i)
			c.create(name, fmt.Sprintf(`"subjects":["t.>"],"subject_transform":{"src":%q,"dest":%q}`, test.source, test.destination))
			c.stored(test.sent, "")
			if stored := c.done("STREAM.MSG.GET."+name, `{"seq":1}`).get("message/subject"); test.stored != "" && stored != test.stored || test.stored == "" && stored == test.sent {
				t.Errorf("%s to %s makes %s of %s, want %s", test.source, test.destination, stored, test.sent, test.stored)
			}
			c.done("STREAM.DELETE."+name, "")
		}
	})
	t.Run("counters and schedules", func(t *testing.T) {
		c := c.in(t)
		c.create("PLAIN", "")
		c.publish("PLAIN", "", "Nats-Incr: x").isError(10171, "message counter increment is invalid")
		c.publish("PLAIN", "", "Nats-Incr: +5").isError(10168, "message counters is disabled")
		c.publish("PLAIN", "", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1").isError(10174, "atomic publish is disabled")
		c.publish("PLAIN", "", "Nats-Schedule: @daily").isError(10188, "message schedules is disabled")
	})
}

func TestExpiry(t *testing.T) {
	t.Parallel()
	c := serve(t)
	gone := func(t *testing.T, name string) {
		t.Helper()
		until(t, name+" is empty", func() bool { return c.in(t).call("STREAM.INFO."+name, "").get("state/messages") == "0" })
	}
	t.Run("spec 05 #100 per-message TTL expires messages", func(t *testing.T) {
		c := c.in(t)
		c.create("TTL", `"allow_msg_ttl":true`)
		for _, ttl := range []string{"1", "1s", "1.5s", "1000ms"} {
			c.stored("TTL", "", "Nats-TTL: "+ttl)
		}
		for _, ttl := range []string{"0", "0s", "500ms", "-1", "soon"} {
			c.publish("TTL", "", "Nats-TTL: "+ttl).isError(10165, "invalid per-message TTL")
		}
		gone(t, "TTL")
		c.create("NOTTL", "")
		c.publish("NOTTL", "", "Nats-TTL: 1s").isError(10166, "per-message TTL is disabled")
	})
	t.Run("spec 05 #101 only a TTL of never outlives max_age", func(t *testing.T) {
		c := c.in(t)
		c.create("AGE", `"allow_msg_ttl":true,"max_age":300000000`)
		began := time.Now()
		c.stored("AGE", "", "Nats-TTL: 1h")
		gone(t, "AGE")
		if time.Since(began) < 300*time.Millisecond {
			t.Error("it went too early")
		}
		c.stored("AGE", "", "Nats-TTL: NEVER")
		c.stored("AGE", "")
		until(t, "only one is left", func() bool { return c.call("STREAM.INFO.AGE", "").get("state/messages") == "1" })
		c.done("STREAM.INFO.AGE", "").has("state/first_seq", "2")
	})
	t.Run("spec 05 #102 expiry leaves a delete marker", func(t *testing.T) {
		// The marker lasts only for max_age, so time stands still while it is read.
		clock := virtual.NewClock()
		config := "jetstream { store_dir: '" + t.TempDir() + "' }"
		c := connect(t, virtual.Start(t, clock, server.Options{Config: config}), "")
		c.create("MARK", `"subjects":["k.*"],"subject_delete_marker_ttl":1000000000,"max_age":300000000`)
		c.stored("k.a", "x")
		c.stored("k.b", "x", "KV-Operation: PURGE")
		clock.Elapse(310 * time.Millisecond)
		until(t, "there is a marker", func() bool { return c.call("STREAM.INFO.MARK", "").get("state/last_seq") == "3" })
		d := c.call("STREAM.MSG.GET.MARK", `{"seq":3}`)
		d.has("message/subject", "k.a", "message/data", "")
		if h := c.header("MARK", "3"); h != "NATS/1.0\r\nNats-Marker-Reason: MaxAge\r\nNats-TTL: 1s\r\nNats-Rollup: sub\r\n\r\n" {
			t.Errorf("marker %q", h)
		}
		until(t, "MARK is empty", func() bool {
			clock.Elapse(100 * time.Millisecond)
			return c.state("MARK", "messages") == "0"
		})
		c.done("STREAM.INFO.MARK", "").has("state/last_seq", "3")
	})
}

func TestLimits(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #112 interest stream without consumers stores nothing", func(t *testing.T) {
		c := c.in(t)
		c.create("INT", `"retention":"interest"`)
		if seq := c.stored("INT", "") + c.stored("INT", ""); seq != "12" {
			t.Errorf("sequences %s", seq)
		}
		c.done("STREAM.INFO.INT", "").has("state/messages", "0", "state/first_seq", "3", "state/last_seq", "2")
	})
	t.Run("spec 05 #115 discard old keeps the newest", func(t *testing.T) {
		c := c.in(t)
		c.create("OLD", `"max_msgs":2,"max_bytes":200`)
		for range 3 {
			c.stored("OLD", "")
		}
		c.done("STREAM.INFO.OLD", "").has("state/messages", "2", "state/first_seq", "2")
		c.stored("OLD", strings.Repeat("x", 200))
		c.done("STREAM.INFO.OLD", "").has("state/messages", "0", "state/last_seq", "4")
	})
	t.Run("spec 05 #116 discard new rejects at the limits", func(t *testing.T) {
		c := c.in(t)
		c.create("FULL", `"subjects":["n.*"],"discard":"new","max_msgs":2,"max_msgs_per_subject":1`)
		c.stored("n.a", "")
		c.stored("n.b", "")
		c.publish("n.c", "").isError(10077, "maximum messages exceeded")
		c.stored("n.a", "")
		c.create("FULLB", `"discard":"new","max_bytes":100`)
		c.publish("FULLB", strings.Repeat("x", 100)).isError(10077, "maximum bytes exceeded")
		c.create("FULLS", `"subjects":["m.*"],"discard":"new","max_msgs_per_subject":1,"discard_new_per_subject":true,"allow_rollup_hdrs":true`)
		c.stored("m.a", "")
		c.publish("m.a", "").isError(10077, "maximum messages per subject exceeded")
		c.stored("m.a", "", "Nats-Rollup: sub")
	})
	t.Run("spec 05 #117 byte accounting for file and memory", func(t *testing.T) {
		c := c.in(t)
		c.create("SF", "")
		c.create("SM", `"storage":"memory"`)
		for _, name := range []string{"SF", "SM"} {
			c.stored(name, "12345")
			c.stored(name, "12345", "A: b")
		}
		// Header: NATS/1.0, A: b, an empty line.
		const header = 10 + 6 + 2
		c.done("STREAM.INFO.SF", "").has("state/bytes", fmt.Sprint(2*(30+2+5)+4+header))
		c.done("STREAM.INFO.SM", "").has("state/bytes", fmt.Sprint(2*(16+2+5)+header))
	})
}
