//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const directGet = "$JS.API.DIRECT.GET."

// direct sends a direct get and returns all that comes, up to the end of the batch or the only answer.
func (c *client) direct(subject, body string, headers ...string) []*nats.Msg {
	c.Helper()
	inbox := nats.NewInbox()
	sub := natsgo.Subscribe(c, c.Conn, inbox)
	m := &nats.Msg{Subject: directGet + subject, Reply: inbox, Data: []byte(body), Header: make(nats.Header)}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		m.Header.Set(name, value)
	}
	if err := c.PublishMsg(m); err != nil {
		c.Fatal(err)
	}
	several := contains(body, `"batch"`) || contains(body, `"multi_last"`)
	var all []*nats.Msg
	for {
		answer, err := sub.NextMsg(natsgo.Patience)
		if err != nil {
			c.Fatalf("%s %s: %v after %d answers", subject, body, err, len(all))
		}
		all = append(all, answer)
		if answer.Header.Get("Status") != "" || !several {
			return all
		}
	}
}

// status is the status of an answer with its text.
func status(m *nats.Msg) string {
	return strings.TrimSpace(m.Header.Get("Status") + " " + m.Header.Get("Description"))
}

// sequences lists the sequences of the messages in an answer.
func sequences(all []*nats.Msg) string {
	var seqs []string
	for _, m := range all {
		if m.Header.Get("Status") == "" {
			seqs = append(seqs, m.Header.Get("Nats-Sequence"))
		}
	}
	return strings.Join(seqs, " ")
}

func TestDirectGet(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("D", `"subjects":["d.>"],"allow_direct":true`)
	before := time.Now().UTC().Format(time.RFC3339Nano)
	for i, name := range []string{"d.a", "d.b", "d.a", "d.c", "d.b", "d.a"} {
		c.stored(name, fmt.Sprint("body", i+1), "K: v", "K: w")
	}
	c.done("STREAM.MSG.DELETE.D", `{"seq":4}`)
	t.Run("spec 05 #78 direct get status lines", func(t *testing.T) {
		c := c.in(t)
		for _, test := range []struct{ subject, body, want string }{
			{"D", "", "408 Empty Request"}, {"D", "{}", "408 Empty Request"}, {"D", `{"no_hdr":true}`, "408 Empty Request"}, {"D", "{", "408 Malformed Request"},
			{"D", `{"seq":1,"last_by_subj":"d.a"}`, "408 Bad Request"}, {"D", `{"seq":1,"start_time":"` + before + `"}`, "408 Bad Request"},
			{"D", `{"start_time":"` + before + `","last_by_subj":"d.a"}`, "408 Bad Request"}, {"D", `{"next_by_subj":"d.a","last_by_subj":"d.a"}`, "408 Bad Request"},
			{"D", `{"last_by_subj":"d.a","batch":1}`, "408 Bad Request"}, {"D", `{"last_by_subj":"d.a","multi_last":["d.a"]}`, "408 Bad Request"},
			{"D", `{"next_by_subj":"d.a","multi_last":["d.a"]}`, "408 Bad Request"},
			{"D", `{"multi_last":["d.a"],"up_to_seq":1,"up_to_time":"` + before + `"}`, "408 Bad Request"},
			{"D", `{"seq":4}`, "404 Message Not Found"}, {"D", `{"seq":9,"batch":3}`, "404 Message Not Found"}, {"D.d.x", "", "404 Message Not Found"},
			{"D", `{"multi_last":["x"]}`, "404 No Results"}, {"D", `{"seq":1,"batch":1}`, "204 EOB"},
		} {
			all := c.direct(test.subject, test.body)
			if last := all[len(all)-1]; status(last) != test.want || len(last.Data) > 0 {
				t.Errorf("%s %s: %v", test.subject, test.body, last)
			}
		}
		if all := c.direct("D", `{"seq":1}`, "Nats-Required-Api-Level: 9"); status(all[0]) != "412 Required Api Level" {
			t.Error(all[0])
		}
	})
	t.Run("spec 05 #79 direct get appends four headers", func(t *testing.T) {
		m := c.in(t).direct("D", `{"seq":1,"unknown":1}`)[0]
		if string(m.Data) != "body1" || len(m.Header) != 5 || len(m.Header["K"]) != 2 || m.Header.Get("Nats-Stream") != "D" ||
			m.Header.Get("Nats-Subject") != "d.a" || m.Header.Get("Nats-Sequence") != "1" {
			t.Error(m)
		}
		if at, err := time.Parse(time.RFC3339Nano, m.Header.Get("Nats-Time-Stamp")); err != nil || time.Since(at) > time.Hour {
			t.Error(at, err)
		}
	})
	t.Run("spec 05 #80 batch get ends with EOB", func(t *testing.T) {
		all := c.in(t).direct("D", `{"seq":2,"batch":3}`)
		if len(all) != 4 || sequences(all) != "2 3 5" {
			t.Fatalf("%d answers, messages %s", len(all), sequences(all))
		}
		// Behind the messages 2, 3 and 5 there are three, two and one more.
		for i, want := range []string{"3 0", "2 2", "1 3", "1 5"} {
			if got := all[i].Header.Get("Nats-Num-Pending") + " " + all[i].Header.Get("Nats-Last-Sequence"); got != want {
				t.Errorf("answer %d: pending and last are %s, want %s", i, got, want)
			}
		}
		if all := c.in(t).direct("D", `{"next_by_subj":"d.b","batch":9}`); sequences(all) != "2 5" {
			t.Error(sequences(all))
		}
	})
	t.Run("spec 05 #81 max_bytes still returns one message", func(t *testing.T) {
		if all := c.in(t).direct("D", `{"seq":1,"batch":5,"max_bytes":1}`); sequences(all) != "1" || len(all) != 2 {
			t.Error(sequences(all), len(all))
		}
	})
	t.Run("spec 05 #82 multi_last returns the last per subject", func(t *testing.T) {
		all := c.in(t).direct("D", `{"multi_last":["d.a","d.b"]}`)
		if last := all[len(all)-1]; sequences(all) != "5 6" || last.Header.Get("Nats-UpTo-Sequence") != "6" || last.Header.Get("Nats-Num-Pending") != "0" {
			t.Error(sequences(all), last)
		}
		all = c.in(t).direct("D", `{"multi_last":["d.>"],"batch":1}`)
		if last := all[len(all)-1]; sequences(all) != "5" || last.Header.Get("Nats-Num-Pending") != "1" {
			t.Error(sequences(all), last)
		}
	})
	t.Run("a page behind the last one is an end, not a failure", func(t *testing.T) {
		all := c.in(t).direct("D", `{"multi_last":["d.>"],"seq":7,"up_to_seq":6}`)
		if len(all) != 1 || status(all[0]) != "204 EOB" || all[0].Header.Get("Nats-UpTo-Sequence") != "6" {
			t.Error(all[0])
		}
	})
	t.Run("spec 05 #83 multi_last as of a sequence or time", func(t *testing.T) {
		c := c.in(t)
		if all := c.direct("D", `{"multi_last":["d.>"],"up_to_seq":3}`); sequences(all) != "2 3" || all[2].Header.Get("Nats-UpTo-Sequence") != "3" {
			t.Error(sequences(all), all[len(all)-1])
		}
		for _, at := range []string{before, "0001-01-01T00:00:00Z", "1600-01-01T00:00:00Z"} {
			if all := c.direct("D", `{"multi_last":["d.>"],"up_to_time":"`+at+`"}`); status(all[0]) != "404 No Results" {
				t.Error(at, all[0])
			}
		}
		if all := c.direct("D", `{"multi_last":["d.>"],"up_to_time":"2999-01-01T00:00:00Z"}`); sequences(all) != "5 6" {
			t.Error(sequences(all))
		}
	})
	t.Run("spec 05 #84 multi_last is limited to 1024 subjects", func(t *testing.T) {
		c := c.in(t)
		c.create("MANY", `"subjects":["m.>"],"allow_direct":true,"storage":"memory"`)
		for i := range 1025 {
			if err := c.Publish(fmt.Sprint("m.", i), nil); err != nil {
				t.Fatal(err)
			}
		}
		until(t, "all messages are stored", func() bool { return c.call("STREAM.INFO.MANY", "").get("state/messages") == "1025" })
		if all := c.direct("MANY", `{"multi_last":["m.>"]}`); status(all[0]) != "413 Too Many Results" {
			t.Error(all[0])
		}
		c.done("STREAM.PURGE.MANY", `{"filter":"m.7"}`)
		if all := c.direct("MANY", `{"multi_last":["m.>"]}`); len(all) != 1025 {
			t.Errorf("%d answers", len(all))
		}
	})
	t.Run("spec 05 #85 subject form returns the last message", func(t *testing.T) {
		c := c.in(t)
		if m := c.direct("D.d.b", "")[0]; m.Header.Get("Nats-Sequence") != "5" {
			t.Error(m)
		}
		if m := c.direct("D.d.*", "")[0]; m.Header.Get("Nats-Sequence") != "6" {
			t.Error(m)
		}
		if m := c.direct("D.d.b", `{"seq":1}`)[0]; status(m) != "408 Bad Request" {
			t.Error(m)
		}
	})
	t.Run("spec 05 #86 no_hdr omits the header block", func(t *testing.T) {
		c := c.in(t)
		if m := c.direct("D", `{"seq":1,"no_hdr":true}`)[0]; len(m.Header) != 0 || string(m.Data) != "body1" {
			t.Error(m)
		}
		if m := c.direct("D.d.a", `{"no_hdr":true}`)[0]; len(m.Header) != 0 || string(m.Data) != "body6" {
			t.Error(m)
		}
	})
	t.Run("direct gets are switched off", func(t *testing.T) {
		c := c.in(t)
		c.done("STREAM.UPDATE.D", `{"name":"D","subjects":["d.>"]}`)
		c.nobody(directGet+"D", `{"seq":1}`)
	})
}
