//go:build integration

package streams

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// backup is a snapshot as a client stores it.
type backup struct {
	document // the answer to the request
	parts    [][]byte
	replies  []string
	end      *nats.Msg
}

func (b *backup) content() []byte { return bytes.Join(b.parts, nil) }

// snapshot copies a stream to the client, which acknowledges every part.
func (c *client) snapshot(name, settings string) *backup {
	c.Helper()
	sub := natsgo.Subscribe(c, c.Conn, nats.NewInbox())
	b := &backup{document: c.done("STREAM.SNAPSHOT."+name, fmt.Sprintf(`{"deliver_subject":%q%s}`, sub.Subject, settings))}
	for {
		m, err := sub.NextMsg(natsgo.Patience)
		if err != nil {
			c.Fatalf("after %d parts: %v", len(b.parts), err)
		}
		if len(m.Data) == 0 {
			b.end = m
			return b
		}
		b.parts, b.replies = append(b.parts, m.Data), append(b.replies, m.Reply)
		if m.Reply != "" {
			if err := m.Respond(nil); err != nil {
				c.Fatal(err)
			}
		}
	}
}

// restore sends a copy in parts and returns the answer to the last one, or to the first that is refused.
func (c *client) restore(name, request string, content []byte) document {
	c.Helper()
	to := c.done("STREAM.RESTORE."+name, request).get("deliver_subject")
	if !strings.HasPrefix(to, "$JS.SNAPSHOT.RESTORE."+name+".") {
		c.Fatalf("the copy is to be sent to %s", to)
	}
	const part = 10_000
	for len(content) > 0 {
		n := min(part, len(content))
		if answer := c.ask(to, string(content[:n])); answer != "" {
			return document{c.TB, answer}
		}
		content = content[n:]
	}
	return document{c.TB, c.ask(to, "")}
}

func TestSnapshots(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"subjects":["s.>"],"metadata":{"a":"b"}`)
	for i := range 60 {
		c.stored(fmt.Sprint("s.", i%5), strings.Repeat(fmt.Sprint(i*i, " "), 200), fmt.Sprint("Nats-Msg-Id: ", i))
	}
	for _, seq := range []int{1, 30, 60} {
		c.done("STREAM.MSG.DELETE.S", fmt.Sprintf(`{"seq":%d}`, seq))
	}
	c.done("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"name":"C","durable_name":"C","ack_policy":"explicit"}}`)
	taken := natsgo.Subscribe(t, c.Conn, nats.NewInbox())
	if err := c.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", taken.Subject, []byte(`{"batch":3}`)); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		m, err := taken.NextMsg(natsgo.Patience)
		check(t, err)
		if i < 2 {
			check(t, m.AckSync())
		}
	}
	info := c.done("STREAM.INFO.S", `{"deleted_details":true}`)

	t.Run("spec 05 #68 snapshot needs a literal deliver subject", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.SNAPSHOT.S", `{"deliver_subject":"","chunk_size":1}`, 10015, "deliver subject not valid")
		c.refused("STREAM.SNAPSHOT.S", `{"deliver_subject":"a.*"}`, 10015, "deliver subject not valid")
	})
	b := c.snapshot("S", `,"chunk_size":1024`)
	t.Run("spec 05 #69 full chunks carry an ack subject", func(t *testing.T) {
		whole := regexp.MustCompile(`^\$JS\.SNAPSHOT\.ACK\.S\.\w+\.1024\.(\d+)$`)
		for i, reply := range b.replies {
			last := i == len(b.replies)-1
			switch number := whole.FindStringSubmatch(reply); {
			case last && reply != "", !last && (number == nil || number[1] != fmt.Sprint(i+1) || len(b.parts[i]) != 1024):
				t.Errorf("part %d of %d: reply %q, %d bytes", i, len(b.parts), reply, len(b.parts[i]))
			}
		}
		if len(b.parts) < 3 || b.end.Reply != "" {
			t.Errorf("%d parts, end %v", len(b.parts), b.end)
		}
	})
	t.Run("spec 05 #70 snapshot ends with an empty message", func(t *testing.T) {
		if b.end.Header.Get("Status") != "204" {
			t.Errorf("end %v", b.end)
		}
		if small := c.in(t).snapshot("S", ""); len(small.parts) != 1 || len(small.end.Header) != 0 {
			t.Errorf("%d parts, end %v", len(small.parts), small.end)
		}
	})
	t.Run("spec 05 #71 snapshot is an S2 archive with a sentinel", func(t *testing.T) {
		content, err := io.ReadAll(s2.NewReader(bytes.NewReader(b.content())))
		check(t, err)
		if !bytes.HasPrefix(content, []byte("NATSARC1\x0astate.json")) && !bytes.Contains(content[:40], []byte("state.json")) || !bytes.HasSuffix(content, make([]byte, 5)) {
			t.Errorf("%q ... %q", content[:40], content[len(content)-8:])
		}
		b.document.in(t).has("config/metadata", `{"_nats.req.level":"0","a":"b"}`, "state/consumer_count", "1", "state/last_seq", "60")
	})
	request := fmt.Sprintf(`{"config":%s,"state":%s}`, b.get("config"), b.get("state"))
	t.Run("spec 05 #74 restore rejects conflicts and empty requests", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.RESTORE.S", request, 10130, "stream name already in use, cannot restore")
		c.refused("STREAM.RESTORE.X", request, 10056, "")
		c.refused("STREAM.RESTORE.X", "", 10003, "")
	})
	c.done("STREAM.DELETE.S", "")
	t.Run("spec 05 #72 restore acknowledges each chunk", func(t *testing.T) {
		d := c.in(t).restore("S", request, b.content())
		d.has("type", typePrefix+"stream_create_response", "error", "", "did_create", "", "state/messages", "57", "config/metadata/_nats.ver", "2.15.3")
	})
	t.Run("spec 05 #73 snapshot and restore keep all state", func(t *testing.T) {
		c := c.in(t)
		again := c.done("STREAM.INFO.S", `{"deleted_details":true}`)
		again.has("state", info.get("state"), "config", info.get("config"))
		m := c.done("STREAM.MSG.GET.S", `{"seq":7}`)
		m.has("message/subject", "s.1")
		if h := c.header("S", "7"); !contains(h, "Nats-Msg-Id: 6") {
			t.Error(h)
		}
		c.publish("s.1", "", "Nats-Msg-Id: 6").has("duplicate", "true", "seq", "7")
		if seq := c.stored("s.1", ""); seq != "61" {
			t.Errorf("the next message is %s", seq)
		}
		c.done("CONSUMER.INFO.S.C", "").has("delivered/stream_seq", "4", "ack_floor/stream_seq", "3", "num_ack_pending", "1", "config/durable_name", "C")
	})
	t.Run("another name", func(t *testing.T) {
		c := c.in(t)
		d := c.restore("OTHER", `{"config":{"name":"OTHER","subjects":["other.>"]},"state":{}}`, b.content())
		d.has("error", "", "config/subjects", `["other.>"]`, "state/first_seq", "2", "state/last_seq", "60")
	})
	t.Run("spec 05 #75 restore rejects garbage and times out", func(t *testing.T) {
		c := c.in(t)
		c.restore("BAD", `{"config":{"name":"BAD"},"state":{}}`, []byte("garbage that is no archive at all")).isError(10062, "restore failed: s2: corrupt input")
		c.restore("BAD", `{"config":{"name":"BAD"},"state":{}}`, nil).isError(10062, "restore failed: EOF")
		c.restore("BAD", `{"config":{"name":"BAD"},"state":{}}`, b.content()[:2000]).isError(10062, "")
		c.refused("STREAM.INFO.BAD", "", 10059, "")
		to := c.done("STREAM.RESTORE.LATE", `{"config":{"name":"LATE"},"state":{}}`).get("deliver_subject")
		over := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.STREAM.RESTORE_COMPLETE.LATE")
		next(t, over)
		c.nobody(to, "")
	})
	t.Run("advisories", func(t *testing.T) {
		// On a shared server, the last advisory of an earlier snapshot could still arrive.
		c := serve(t)
		c.create("S", "")
		c.stored("S", "x")
		info := c.done("STREAM.INFO.S", "")
		request := `{"config":` + info.get("config") + `,"state":` + info.get("state") + "}"
		sub := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.STREAM.*.S")
		expect := func(advisories ...string) {
			for _, want := range advisories {
				subject, d := next(t, sub)
				if subject != "$JS.EVENT.ADVISORY.STREAM."+want+".S" {
					t.Errorf("%s, want %s", subject, want)
				}
				if want != "DELETED" && want != "CREATED" {
					d.has("type", "io.nats.jetstream.advisory.v1."+strings.ToLower(want), "stream", "S", "client/kind", "Client", "error", "")
				}
			}
		}
		b := c.snapshot("S", "")
		expect("SNAPSHOT_CREATE", "SNAPSHOT_COMPLETE") // the last one follows the last chunk
		c.done("STREAM.DELETE.S", "")
		expect("DELETED")
		c.restore("S", request, b.content())
		expect("RESTORE_CREATE", "CREATED", "RESTORE_COMPLETE")
	})
}

func (d document) in(tb testing.TB) document { return document{tb, d.text} }

func TestSnapshotOfConsumers(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 06 #119 snapshot keeps consumer state", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "")
		for range 9 {
			c.stored("S", "")
		}
		c.consumer("S", "C", `,"ack_wait":600000000000`)
		for _, ack := range []string{"+ACK", "+WPI", "+ACK", "-NAK"} { // 1 and 3 are settled, 2 is pending, 4 comes again
			c.next("S", "C", ack)
		}
		if m := c.next("S", "C", "+WPI"); !strings.HasPrefix(m.Reply, "$JS.ACK.S.C.2.4.") {
			t.Errorf("message 4 does not come again, but %s", m.Reply)
		}
		members := []string{"delivered/consumer_seq", "delivered/stream_seq", "ack_floor/consumer_seq", "ack_floor/stream_seq", "num_ack_pending", "num_redelivered", "num_pending"}
		before := c.done("CONSUMER.INFO.S.C", "")
		before.has("num_ack_pending", "2", "num_redelivered", "1", "num_pending", "5", "ack_floor/stream_seq", "1")
		b := c.snapshot("S", "")
		c.done("STREAM.DELETE.S", "")
		c.restore("S", fmt.Sprintf(`{"config":%s,"state":%s}`, b.get("config"), b.get("state")), b.content()).has("error", "")
		after := c.done("CONSUMER.INFO.S.C", "")
		for _, member := range members {
			after.has(member, before.get(member))
		}
	})
}
