package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestDelivery(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #55 delivery has the original subject and an ack reply", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		begun := time.Now().UnixNano()
		c.store("s.a", "s.b", "s.a")
		c.consumer("C", `"ack_policy":"explicit","filter_subject":"s.a"`)
		in := c.pull("C", "2")
		in.next()
		m := in.next()
		p := metadata(t, m)
		if m.Subject != "s.a" || !strings.HasPrefix(m.Reply, "$JS.ACK.S.C.") || strings.Count(m.Reply, ".") != 8 {
			t.Errorf("%s with reply %s", m.Subject, m.Reply)
		}
		if p.Deliveries != 1 || p.StreamSeq != 3 || p.ConsumerSeq != 2 || p.Pending != 0 ||
			int64(p.Timestamp) < begun || int64(p.Timestamp) > time.Now().UnixNano() {
			t.Errorf("%+v", p)
		}
	})
	t.Run("spec 06 #57 both ack subject formats are accepted", func(t *testing.T) {
		c, in := pulled(t, 4, `"ack_policy":"explicit"`)
		for i, more := range []string{"", ".more", ".and.more", ""} {
			m := in.next()
			short := strings.TrimPrefix(m.Reply, "$JS.ACK.")
			if i < 3 {
				m.Reply = "$JS.ACK._.szMpdrwD." + short + more
			}
			c.ack(m, "")
		}
		c.wantState(0, 0, 4, 4)
		if _, err := c.Request("$JS.ACK.X.S.C.1.1.1.1.1", nil, timeout); err != nats.ErrNoResponders {
			t.Errorf("ten tokens: %v", err)
		}
	})
	t.Run("spec 06 #58 pending token counts down", func(t *testing.T) {
		c, in := pulled(t, 3, `"ack_policy":"explicit"`)
		var last *nats.Msg
		for _, want := range []uint64{2, 1, 0} {
			last = in.next()
			if p := metadata(t, last); p.Pending != want {
				t.Errorf("%d pending, want %d", p.Pending, want)
			}
		}
		c.ack(last, "-NAK")
		if p := metadata(t, in.next()); p.Pending != 0 {
			t.Errorf("%d pending when it comes again", p.Pending)
		}
	})
	t.Run("spec 06 #59 consumer sequence has no gaps", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store(subjects(3)...)
		c.consumer("C", `"ack_policy":"explicit"`)
		in := c.listen("")
		for i := range 6 {
			in.pull("C", "")
			m := in.next()
			if p := metadata(t, m); p.ConsumerSeq != uint64(i+1) {
				t.Errorf("delivery %d has number %d", i+1, p.ConsumerSeq)
			}
			if i%2 == 0 {
				c.ack(m, "-NAK")
			}
		}
	})
	t.Run("spec 06 #60 headers_only removes the payload", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.plain")
		if _, err := c.RequestMsg(&nats.Msg{Subject: "s.header", Header: nats.Header{"A": {"b"}},
			Data: make([]byte, 1234)}, timeout); err != nil {
			t.Fatal(err)
		}
		c.consumer("C", `"headers_only":true`)
		in := c.pull("C", "2")
		if m := in.next(); len(m.Data) != 0 || m.Header.Get("Nats-Msg-Size") != "7" || len(m.Header) != 1 {
			t.Errorf("%v %q", m.Header, m.Data)
		}
		if m := in.next(); len(m.Data) != 0 || m.Header.Get("Nats-Msg-Size") != "1234" || m.Header.Get("A") != "b" {
			t.Errorf("%v %q", m.Header, m.Data)
		}
	})
	t.Run("spec 06 #62 start beyond the end waits", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1")
		if i := c.consumer("C", `"deliver_policy":"by_start_sequence","opt_start_seq":4`); i.Delivered.Stream != 3 ||
			i.NumPending != 0 {
			t.Errorf("%+v", i)
		}
		in := c.pull("C", "9")
		c.store("s.2", "s.3", "s.4", "s.5")
		in.expect("s.4", "s.5")
	})
	t.Run("spec 06 #63 last_per_subject starts with one per subject", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.a", "s.b", "s.a", "s.c", "s.b")
		if i := c.consumer("C", `"deliver_policy":"last_per_subject","filter_subject":"s.>"`); i.NumPending != 3 {
			t.Errorf("%d pending", i.NumPending)
		}
		c.store("s.a", "s.a")
		in := c.pull("C", "9")
		for _, want := range []uint64{3, 4, 5, 6, 7} {
			if p := metadata(t, in.next()); p.StreamSeq != want {
				t.Errorf("got message %d, want %d", p.StreamSeq, want)
			}
		}
	})
	t.Run("spec 06 #64 removed messages lower num_pending", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.a", "s.b", "s.a", "s.a", "s.a")
		c.consumer("C", `"filter_subject":"s.a"`)
		var r api.SuccessResponse
		c.call("STREAM.MSG.DELETE.S", `{"seq":3}`, &r)
		if got := c.info("C").NumPending; got != 3 {
			t.Errorf("%d pending after a message was deleted", got)
		}
		c.call("STREAM.PURGE.S", `{"seq":5}`, &r)
		if got := c.info("C").NumPending; got != 1 {
			t.Errorf("%d pending after a purge", got)
		}
	})
}

// Where a consumer starts, by policy and filters, on a stream with s.a, s.b, s.a, s.c, of which the first was deleted.
func TestStarts(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #61 start positions of all deliver policies", func(t *testing.T) {
		full := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		full.store("s.a", "s.b", "s.a", "s.c")
		purged := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		purged.store("s.a", "s.b")
		purged.call("STREAM.PURGE.S", "", new(api.PurgeResponse))
		empty := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		for _, c := range []struct {
			config              string
			full, purged, empty uint64 // the first message
		}{
			{`"deliver_policy":"all"`, 1, 3, 1},
			{`"deliver_policy":"last"`, 4, 3, 1},
			{`"deliver_policy":"last","filter_subject":"s.b"`, 2, 3, 1},
			{`"deliver_policy":"last","filter_subjects":["s.a","s.b"]`, 3, 3, 1},
			{`"deliver_policy":"last","filter_subject":"s.x"`, 1, 3, 1},
			{`"deliver_policy":"new"`, 5, 3, 1},
			{`"deliver_policy":"new","filter_subject":"s.a"`, 5, 3, 1},
			{`"deliver_policy":"by_start_sequence","opt_start_seq":2`, 2, 3, 2},
			{`"deliver_policy":"by_start_sequence","opt_start_seq":9`, 9, 9, 9},
			{`"deliver_policy":"by_start_time","opt_start_time":"2000-01-01T00:00:00Z"`, 1, 3, 1},
			{`"deliver_policy":"by_start_time","opt_start_time":"2200-01-01T00:00:00Z"`, 5, 3, 1},
			{`"deliver_policy":"last_per_subject","filter_subject":"s.>"`, 2, 3, 1},
		} {
			for _, stream := range []struct {
				client
				want uint64
			}{{full, c.full}, {purged, c.purged}, {empty, c.empty}} {
				if r := stream.created("CREATE.S", c.config); r.Error != nil || r.Delivered.Stream != stream.want-1 ||
					r.AckFloor.Stream != stream.want-1 {
					t.Errorf("%s: %v, it starts behind %d, want %d", c.config, r.Error, r.Delivered.Stream,
						stream.want-1)
				}
			}
		}
	})
}
