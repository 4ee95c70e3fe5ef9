package transforms

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestPlans(t *testing.T) {
	bySubject := newFake("bysubject")
	bySubject.description.Reads, bySubject.description.Writes = transform.Subject, transform.Subject
	bySubject.description.Dependence = transform.OnSubject
	drivers := registry(t, newFake("fake"), bySubject)
	for name, test := range map[string]struct{ inside, want string }{
		"unknown driver": {`driver: other, on: publish, subjects: a`, `t.conf:2:1: unknown transform driver "other", this program has: bysubject, fake`},
		"process":        {`process: "./x", on: publish, subjects: a`, `t.conf:2:1: transform ./x: this program has no runtime "process"`},
		"wasm":           {`wasm: "x.wasm", on: publish, subjects: a`, `t.conf:2:1: transform x.wasm: this program has no runtime "wasm"`},
		"hook":           {`driver: fake, on: ingest, subjects: a`, `t.conf:2:27: the driver "fake" does not support the hook ingest, only: publish+deliver`},
		"settings":       {`driver: fake, on: publish, subjects: a, config: { other: 1 }`, `unknown field "other"`},
		"reserved":       {`driver: fake, on: publish, subjects: a, emit: ["b", "$SYS.>"]`, `t.conf:2:53: "$SYS.>" is reserved and cannot be emitted`},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := NewPlan(options(t, configuration(test.inside)), drivers)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q in it", err, test.want)
			}
		})
	}
	text := `transforms: [
		{ name: last, driver: fake, on: publish, subjects: a, order: 9 }, { name: first, driver: fake, on: publish, subjects: a, order: -1 }
		{ name: second, driver: bysubject, on: publish, subjects: a }, { name: third, driver: fake, on: publish, subjects: a }
	]`
	plan, err := NewPlan(options(t, text), drivers)
	if err != nil {
		t.Fatal(err)
	}
	var order []string
	for _, p := range plan.stages {
		order = append(order, p.Name)
	}
	if got := strings.Join(order, " "); got != "first second third last" {
		t.Errorf("in the order %s", got)
	}
}

// What a transformer may answer, and what becomes of the rest.
func TestEmissions(t *testing.T) {
	const hint = ": the option emit of the transform does not cover the subject that it produced; add that to emit"
	const plain = `driver: fake, on: publish, subjects: "in.>"`
	refused := `nats: permissions violation: Permissions Violation for Publish to "in.x": rejected by t1: internal error`
	invalid := func(part string) string { return strings.Replace(refused, "internal error", "invalid "+part, 1) }
	for name, test := range map[string]struct{ inside, payload, subject, told string }{
		"where it is shown":   {plain, "to in.y", "in.y", ""},
		"elsewhere":           {plain, "to out", "", invalid("subject") + hint},
		"elsewhere, emit":     {plain + `, emit: out`, "to out", "out", ""},
		"not where shown":     {plain + `, emit: out`, "to in.y", "", invalid("subject") + hint},
		"system":              {`driver: fake, on: publish, subjects: ">"`, "to $SYS.x", "", invalid("subject")},
		"jetstream":           {`driver: fake, on: publish, subjects: ">"`, "to $JS.API.x", "", invalid("subject")},
		"answers on the way":  {`driver: fake, on: publish, subjects: ">"`, "to _R_.x", "", invalid("subject")},
		"no subject":          {plain, "to in..y", "", invalid("subject")},
		"a pattern":           {plain, "to in.*", "", invalid("subject")},
		"reply":               {plain, "reply r", "in.x", ""},
		"replication reply":   {plain, "reply $TRL.x", "", invalid("subject")},
		"reserved reply":      {plain, "reply $JS.ACK.x", "", invalid("subject")},
		"header":              {plain, "header NATS/1.0\r\nA: b\r\n\r\n", "in.x", ""},
		"not a header":        {plain, "header A: b", "", invalid("header")},
		"undeclared":          {plain, "payload", "", invalid("result")},
		"too many":            {plain, "thrice", "", invalid("result") + beyondExpansion},
		"panic":               {plain, "panic", "", refused},
		"failure":             {plain, "fail", "", refused},
		"failure, passed":     {plain + ", on_error: pass", "fail", "in.x", ""},
		"failure, dropped":    {plain + ", on_error: drop", "fail", "", ""},
		"rejected":            {plain, "reject it is wrong", "", strings.Replace(refused, "internal error", "it is wrong", 1)},
		"dropped":             {plain, "drop", "", ""},
		"waits":               {plain + `, timeout: "10s"`, "to in.y", "in.y", ""},
		"another account":     {plain + ", accounts: A", "drop", "in.x", ""},
		"its account":         {plain + `, accounts: ["A", "$G"]`, "drop", "", ""},
		"another connection":  {plain + ", kinds: STANDARD", "drop", "in.x", ""},
		"its connection":      {plain + ", kinds: [IN_PROCESS]", "drop", "", ""},
		"another subject":     {`driver: fake, on: publish, subjects: "other"`, "drop", "in.x", ""},
		"excepted":            {plain + `, except: [other, "*.x"]`, "drop", "in.x", ""},
		"not excepted":        {plain + `, except: "in.y"`, "drop", "", ""},
		"one of its subjects": {`driver: fake, on: publish, subjects: ["other", "*.x"]`, "drop", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSetting(t, newFake("fake"))
			s.use(test.inside)
			nc, told := s.client()
			sub := natsgo.Subscribe(t, nc, ">")
			natsgo.Publish(t, nc, "in.x", test.payload)
			if err := nc.PublishMsg(&nats.Msg{Subject: "end", Data: []byte("to end")}); err != nil {
				t.Fatal(err)
			}
			natsgo.Flush(t, nc)
			if test.subject != "" {
				if m, err := sub.NextMsg(patience); err != nil || m.Subject != test.subject {
					t.Fatalf("got %v, %v, want a message on %s", m, err, test.subject)
				}
			}
			if m, err := sub.NextMsg(patience); err != nil || m.Subject != "end" {
				t.Errorf("got %v, %v behind it", m, err)
			}
			if test.told == "" {
				return
			}
			if err := natsgo.Await(t, "an error", told); err.Error() != test.told {
				t.Errorf("told %v\nwant %s", err, test.told)
			}
			if !strings.Contains(test.told, "wrong") && !strings.Contains(s.log.String(), "transform=t1") {
				t.Errorf("the log does not tell: %s", s.log)
			}
		})
	}
}

// A reload opens what is new, keeps what is the same, closes what is not used any more,
// and leaves everything as it was when something cannot be opened.
func TestGenerations(t *testing.T) {
	driver := newFake("fake")
	s := newSetting(t, driver)
	of := func(stamp, more string) string {
		return `driver: fake, on: publish, subjects: "in", emit: ">", config: { stamp: ` + stamp + ` }` + more
	}
	nc, _ := s.client()
	sub := natsgo.Subscribe(t, nc, "*.in")
	expect := func(stamp, opened, closed string) {
		t.Helper()
		natsgo.Publish(t, nc, "in", "x")
		natsgo.Expect(t, sub, stamp+".in", "x")
		deadline := time.Now().Add(patience)
		for {
			o, c := driver.state()
			if o == opened && c == closed {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("opened %q, closed %q, want %q and %q", o, c, opened, closed)
			}
			natsgo.Flush(t, nc) // the connection leaves the old row with its next batch
		}
	}
	s.use(of("a", ""))
	expect("a", "a", "")
	s.use(of("a", ""))
	expect("a", "a", "")
	s.use(of("a", ", on_error: drop")) // another place for the same transformer
	expect("a", "a", "")
	s.use(of("b", ""))
	expect("b", "a b", "a")
	for _, stamp := range []string{"broken", "panic", "nothing"} {
		if err := s.try(of("c", ""), of(stamp, "")); err == nil || !strings.Contains(err.Error(), "t.conf:3:1: transform t2: ") {
			t.Errorf("%s: %v", stamp, err)
		}
	}
	expect("b", "a b c c c", "a c c c")
	s.use()
	natsgo.Publish(t, nc, "x.in", "y")
	natsgo.Expect(t, sub, "x.in", "y")
}

// What a transformer announces has subjects asked about again.
func TestAnnounce(t *testing.T) {
	driver := newFake("fake")
	driver.description.Reads, driver.description.Writes = transform.Subject, transform.Subject
	driver.description.Dependence = transform.OnSubject
	s := newSetting(t, driver)
	s.use(`driver: fake, on: publish, subjects: in, emit: ">", config: { stamp: a }`)
	nc, _ := s.client()
	sub := natsgo.Subscribe(t, nc, "*.in")
	natsgo.Publish(t, nc, "in", "x")
	natsgo.Expect(t, sub, "a.in", "x")
	natsgo.Publish(t, nc, "in", "x")
	natsgo.Expect(t, sub, "a.in", "x")
	if asked := driver.asked.Load(); asked != 1 {
		t.Errorf("asked %d times about one subject", asked)
	}
	if err := driver.host.Announce(sdk.Change{}); err != nil {
		t.Fatal(err)
	}
	natsgo.Publish(t, nc, "in", "y")
	natsgo.Expect(t, sub, "a.in", "y")
	if asked := driver.asked.Load(); asked != 2 {
		t.Errorf("asked %d times, once after the announcement", asked)
	}
	if _, err := driver.host.Sign(nil); err != sdk.ErrNotGranted {
		t.Errorf("a transformer signs: %v", err)
	}
}

const beyondExpansion = ": returned more messages than its declared expansion of 2; " +
	"a message may be split into at most 1024 parts"
