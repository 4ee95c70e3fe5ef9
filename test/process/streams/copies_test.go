//go:build integration

package streams

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestCopies(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("O", `"subjects":["o.*"],"allow_direct":true`)
	c.stored("o.a", "first")
	c.create("M", `"mirror":{"name":"O"},"mirror_direct":true`)
	c.holds(t, "M", "1")
	t.Run("spec 05 #87 direct get needs allow_direct or mirror_direct", func(t *testing.T) {
		c := c.in(t)
		c.create("CLOSED", `"allow_direct":false`)
		c.nobody("$JS.API.DIRECT.GET.CLOSED", `{"seq":1}`)
		streams := make(map[string]bool)
		until(t, "origin and mirror have answered", func() bool {
			answer := c.exchange("$JS.API.DIRECT.GET.O", `{"seq":1}`)
			if string(answer.Data) != "first" {
				t.Fatalf("got %q, %v", answer.Data, answer.Header)
			}
			streams[answer.Header.Get("Nats-Stream")] = true
			return streams["O"] && streams["M"]
		})
	})
	t.Run("spec 05 #51 removing the mirror promotes the stream", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.UPDATE.M", `{"name":"M","mirror":{"name":"O","filter_subject":"o.a"}}`, 10055, "stream mirror configuration can not be updated")
		c.nobody("M", "")
		c.done("STREAM.UPDATE.M", `{"name":"M"}`).has("config/subjects", `["M"]`, "config/duplicate_window", "120000000000", "mirror", "")
		if seq := c.stored("M", ""); seq != "2" {
			t.Errorf("the next message of the former mirror is %s", seq)
		}
	})
	t.Run("spec 05 #118 invalid mirror and source settings", func(t *testing.T) {
		rules := map[int]bool{
			10143: true, 10034: true, 10031: true, 10173: true, 10198: true, 10209: true, 10186: true, 10187: true, 10150: true, 10144: true, 10151: true, 10145: true,
			10154: true, 10146: true, 10152: true, 10147: true, 10142: true, 10141: true, 10140: true, 10030: true, 10046: true, 10213: true, 10215: true, 10216: true,
			10024: true, 10022: true, 10021: true,
		}
		c := c.in(t)
		c.create("S", errorsStreams["S"])
		c.create("SMALL", errorsStreams["SMALL"])
		for _, e := range streamErrors {
			if rules[e.code] {
				c.refused("STREAM.CREATE.X", `{"name":"X",`+e.body+`}`, e.code, "")
				delete(rules, e.code)
			}
		}
		if len(rules) > 0 {
			t.Errorf("not tried: %v", rules)
		}
		c.refused("STREAM.CREATE.X", `{"name":"X","sources":[{"name":"T","external":{"api":"a.*"}}]}`, 10052,
			`stream external api prefix "a.*" must be a valid subject without wildcards`)
		c.create("BOTH", `"mirror":{"name":"NOPE","opt_start_seq":5,"opt_start_time":"2020-01-01T00:00:00Z"}`)
	})
	t.Run("spec 05 #124 cycles are rejected", func(t *testing.T) {
		c := c.in(t)
		for _, copying := range []string{`"mirror":{"name":"C"}`, `"sources":[{"name":"C"}]`, `"subjects":["c.*"],"sources":[{"name":"C","filter_subject":"c.a"}]`} {
			c.refused("STREAM.CREATE.C", `{"name":"C",`+copying+`}`, 10052, "detected cycle")
		}
		c.create("C", `"subjects":["c.*"],"sources":[{"name":"C","filter_subject":"d.*"}]`)
		c.create("RING", `"subjects":["ring"],"sources":[{"name":"C"}]`)
		c.refused("STREAM.UPDATE.C", `{"name":"C","subjects":["c.*"],"sources":[{"name":"RING"}]}`, 10052, "detected cycle")
	})
}

func TestCopyingGoesOn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	t.Run("spec 05 #123 copying resumes after a restart", func(t *testing.T) {
		c := c.in(t)
		c.create("O", "")
		publish := func(c *client, from, to int) {
			for i := from; i <= to; i++ {
				c.stored("O", fmt.Sprint(i))
			}
		}
		publish(c, 1, 3)
		c.create("M", `"mirror":{"name":"O"}`)
		c.create("Q", `"subjects":["q"],"sources":[{"name":"O"}]`)
		c.holds(t, "M", "3")
		c.holds(t, "Q", "3")
		c.done("STREAM.MSG.DELETE.O", `{"seq":2}`)
		s.Kill()
		_, c = startIn(t, dir)
		publish(c, 4, 5)
		for _, copying := range []string{"M", "Q"} {
			c.holds(t, copying, "5")
			for seq := 1; seq <= 5; seq++ {
				body := base64.StdEncoding.EncodeToString([]byte(fmt.Sprint(seq)))
				c.done("STREAM.MSG.GET."+copying, fmt.Sprintf(`{"seq":%d}`, seq)).has("message/data", body)
			}
		}
	})
}

// A work queue has none of its copies any more when they are done.
func TestCopiesThatHaveGoneAreNotMadeAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("O", "")
	c.stored("O", "1")
	c.stored("O", "2")
	c.create("Q", `"subjects":["q"],"sources":[{"name":"O"}]`)
	c.holds(t, "Q", "2")
	c.done("STREAM.PURGE.Q", "")
	s.Kill()
	_, c = startIn(t, dir)
	c.stored("O", "3")
	c.holds(t, "Q", "1")
	c.done("STREAM.MSG.GET.Q", `{"seq":3}`).has("message/data", base64.StdEncoding.EncodeToString([]byte("3")))

	c.done("STREAM.UPDATE.Q", `{"name":"Q","subjects":["q"]}`) // unless the source is given up
	c.done("STREAM.PURGE.Q", "")
	c.done("STREAM.UPDATE.Q", `{"name":"Q","subjects":["q"],"sources":[{"name":"O"}]}`)
	c.holds(t, "Q", "3")
}

func TestNoCopyOvertakesOneThatHasNoRoom(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("O", "")
	bodies := []string{"small", long("x", 2000), "small again"}
	for _, body := range bodies {
		c.stored("O", body)
	}
	for name, from := range map[string]string{"M": `"mirror":{"name":"O"}`, "Q": `"sources":[{"name":"O"}]`} {
		c.create(name, from+`,"discard":"new","max_bytes":1000`)
		c.holds(t, name, "1")
		c.done("STREAM.UPDATE."+name, fmt.Sprintf(`{"name":%q,%s}`, name, from))
		c.holds(t, name, "3")
		for i, body := range bodies {
			c.done("STREAM.MSG.GET."+name, fmt.Sprintf(`{"seq":%d}`, i+1)).has("message/data", base64.StdEncoding.EncodeToString([]byte(body)))
		}
	}
}

func TestSourcesAreToldApartByAllTheirTransforms(t *testing.T) {
	t.Parallel()
	const source = `{"name":"O","subject_transforms":[{"src":"o.a","dest":%q},{"src":"o.b"}]}`
	c := serve(t)
	c.create("O", `"subjects":["o.*"]`)
	c.stored("o.a", "x")
	c.create("Q", fmt.Sprintf(`"sources":[`+source+`]`, "one"))
	c.holds(t, "Q", "1")
	if got := c.header("Q", "1"); !strings.Contains(got, "O 1 o.a\fo.b one\f> o.a ") {
		t.Errorf("header %q", got)
	}
	c.done("STREAM.UPDATE.Q", fmt.Sprintf(`{"name":"Q","sources":[`+source+`,`+source+`]}`, "one", "other"))
	c.holds(t, "Q", "2")
}

func TestCopyingThroughAnExportOfOneFilter(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: streams + `
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}], exports: [{service: "$JS.API.CONSUMER.CREATE.O.*.o.public.>"}, {stream: "copies.>"}] }
			B { jetstream: enabled, users: [{user: b, password: b}], imports: [
				{service: {account: A, subject: "$JS.API.CONSUMER.CREATE.O.*.o.public.>"}, to: "A.API.CONSUMER.CREATE.O.*.o.public.>"}
				{stream: {account: A, subject: "copies.>"}}
			] }
		}`})
	a, b := connect(t, s, "a:a"), connect(t, s, "b:b")
	a.create("O", `"subjects":["o.>"]`)
	a.stored("o.secret", "x")
	a.stored("o.public.1", "x")
	b.create("Q", `"sources":[{"name":"O","filter_subject":"o.public.>","external":{"api":"A.API","deliver":"copies"}}]`)
	b.holds(t, "Q", "1")
}
