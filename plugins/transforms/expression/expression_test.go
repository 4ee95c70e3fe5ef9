//go:build !slim

package expression_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var (
	order = transform.Message{
		Subject: []byte("orders.eu.new"),
		Header:  []byte("NATS/1.0\r\nregion: eu\r\nTrace-Id: 7\r\nregion: us\r\n\r\n"),
		Payload: []byte(`{"id":9007199254740993,"total":1,"total":1200,"price":1.50,"card":"4111","note":null,` +
			`"items":[{"sku":"a","n":2},{"sku":"é","n":3}],"customer":{"name":"Ada","vip":true}}`),
	}
	alice = &transform.Identity{User: "alice", Account: "SHOP", Tags: []string{"staff"}, Address: "10.0.0.1"}
)

func evaluate(source string, m transform.Message) (string, error) {
	p, err := expression.CompilePayload(source)
	if err != nil {
		return "", fmt.Errorf("compile: %w", err)
	}
	s := expression.NewScope()
	defer s.Release()
	s.Bind(&m, alice)
	result, err := s.Append(nil, p)
	return string(result), err
}

func TestExpressionsReadTheMessage(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`subject + "." + tokens[1]`:                                   "orders.eu.new.eu",
		`header.region + header["Trace-Id"]`:                          "eu7",
		`[has(header.Region), "region" in header, size(header)]`:      "[false,true,2]",
		`header.?tier.orValue("none")`:                                "none",
		`[json.total > 1000, json.total >= 1200.5, json.price < 2]`:   "[true,false,true]",
		`[json.id, json.total * 1.5, json.price * 2, json.total / 7]`: "[9007199254740993,1800,3,171]",
		`string(json.price * 2)`:                                      "3",
		`json.items.filter(i, i.n > 2).map(i, i.sku)`:                 `["é"]`,
		`json.items.map(i, i.sku).join("+").upperAscii()`:             "A+é",
		`json.items.all(i, i.n > 0) && json.exists(k, k == "card")`:   "true",
		`json.customer == {"vip": true, "name": "Ada"}`:               "true",
		`{"vip": true, "name": "Ada"} == json.customer`:               "true",
		`[json.note == null, has(json.none), size(json.items)]`:       "[true,false,2]",
		`[type(json) == map, type(json.items) == list]`:               "[true,true]",
		`json[header.region == "eu" ? "card" : "id"]`:                 "4111",
		`{json.card: json.items[size(json.items) - 1].n}[json.card]`:  "3",
		`json.?customer.name.optMap(n, n + "!").orValue("")`:          "Ada!",
		`json.card.matches("^4[0-9]+$") && !matches(subject, "us")`:   "true",
		`json.missing > 1 || json.card.startsWith("41")`:              "true",
		`"%s has %d".format([publisher.user, json.total])`:            "alice has 1200",
		`"staff" in publisher.tags && 2 in json.items.map(i, i.n)`:    "true",
		`timestamp("2030-01-02T03:04:05Z") + duration("1h")`:          "2030-01-02T04:04:05Z",
		`{"b": b"hi", "a": "q\"\n"}`:                                  `{"a":"q\"\n","b":"aGk="}`,
		`json.customer.without("vip")`:                                `{"name":"Ada"}`,

		`publisher`: `{"user":"alice","account":"SHOP","tags":["staff"],"address":"10.0.0.1","client_id":""}`,
		`json.without(["items", "customer"]).with({"card": "****", "by": publisher.user})`: `{"id":9007199254740993,` +
			`"total":1200,"price":1.50,"card":"****","note":null,"by":"alice"}`,
	} {
		if got, err := evaluate(source, order); got != want || err != nil {
			t.Errorf("%s = %s, %v; want %s", source, got, err, want)
		}
	}
}

func TestFailuresNameTheirCause(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`json.missing`:            "no such key: missing",
		`header.tier`:             "no such key: tier",
		`json.card > 1`:           "no such overload: '>' applied to (string, int)",
		`json.total.matches("1")`: "no such overload: 'matches' applied to (int, string)",
		`json.card.with({})`:      "no such overload: 'with' applied to (string, map)",
		`json.total / 0`:          "division by zero",
		`json.price / 0.0`:        "the result has a number that is not finite",
		`json["a\nb"]`:            "no such key: a b",
		`dyn({dyn(b'a'): json})`:  "a value of type bytes cannot be a key",
		`{b'a': 1}`:               "a value of type bytes cannot be a key",
		`{1: 2}`:                  "a map whose keys are not strings cannot be written as JSON",
	} {
		if _, err := evaluate(source, order); err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", source, err, want)
		}
	}
	_, err := evaluate(`json.a`, transform.Message{Payload: []byte(`{"a":1} x`)})
	if want := "the payload is not JSON: unexpected character at byte 9"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestMistakesHaveAColumn(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`json.total > > 1`:            "column 14: Syntax error",
		`json.total > 1 && subjet`:    "column 19: undeclared reference to 'subjet'",
		"true &&\n  subject > 1":      "line 2, column 11: found no matching overload",
		`subject`:                     "column 1: the result is of type string, want bool",
		`publisher.name == "a"`:       `column 10: publisher has no field "name"`,
		`subject.matches("(")`:        "column 17: error parsing regexp",
		`subject.matches(header.a)`:   "column 23: the pattern of matches must be a string literal",
		`tokns.all(t, t != "")`:       "column 1: undeclared reference to 'tokns'",
		``:                            "column 1: Syntax error",
		strings.Repeat("(", 1000):     "column ",
		strings.Repeat("true", 2000):  "column 4097: the expression is longer than 4096 bytes",
		`duration("x") > duration(0)`: "column ",
	} {
		_, err := expression.CompileCondition(source)
		var mistake *expression.Error
		if !errors.As(err, &mistake) || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.40s: %v, want %s", source, err, want)
		}
	}
}

func TestProgramsReportWhatTheyRead(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]transform.Parts{
		`true`:                                   0,
		`tokens[0] == header.a`:                  transform.Subject | transform.Header,
		`has(json.a) && publisher.user != ""`:    transform.Payload | transform.Publisher,
		`[1].all(json, .json.a == json)`:         transform.Payload,
		`json.a.b.c.exists(x, x == subject)`:     transform.Payload | transform.Subject,
		`{"k": [header]}.size() == 1 || !(true)`: transform.Header,
	} {
		p, err := expression.CompileCondition(source)
		if err != nil || p.Reads() != want {
			t.Errorf("%s: %+v, %v; want it to read %s", source, p, err, want)
		}
	}
}

func TestHostileExpressionsStopAtTheCostLimit(t *testing.T) {
	t.Parallel()
	large := transform.Message{Payload: fmt.Appendf(nil, `{"s":"%s","l":[%s0]}`,
		strings.Repeat("a", 500_000), strings.Repeat("0,", 5000))}
	for _, source := range []string{
		`json.l.all(a, json.l.all(b, true))`,
		`[json.l].map(l, l.filter(a, l.filter(b, false) == []))`,
		`json.s.replace("", json.s)`,
		`json.s.indexOf(json.s.substring(250000) + "b")`,
		`json.l.map(a, "").join(json.s)`,
		`json.s.matches("(a|aa){1,500}b")`,
		`[json.s].map(s, json.l.map(a, {s: 1}).size())`,
		`json.l.map(a, json)`,
		`json.l.map(a, timestamp(a).getHours("UTC"))`,
		`["ab"]` + strings.Repeat(`.map(a, a + a)`, 40),
		`[[1]]` + strings.Repeat(`.map(a, a + a)`, 40),
		`[1]` + strings.Repeat(`.map(a, [a, a])`, 40),
		`["a"]` + strings.Repeat(`.map(a, {"x": a, "y": a})`, 40),
		`["a"]` + strings.Repeat(`.map(a, {}.with({"x": a, "y": a}))`, 30) + `.map(a, "%s".format([a]))`,
	} {
		if _, err := evaluate(source, large); !errors.Is(err, expression.ErrCostLimit) {
			t.Errorf("%.60s: %v, want the cost limit", source, err)
		}
	}
	if got, err := evaluate(`json.l.all(a, a == 0) && json.s.contains("aa")`, large); got != "true" {
		t.Errorf("one pass over a large message: %s, %v", got, err)
	}
}

func TestOneProgramServesManyGoroutines(t *testing.T) {
	t.Parallel()
	p, err := expression.CompileCondition(`json.l.exists(n, n == json.n)`)
	if err != nil {
		t.Fatal(err)
	}
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			s := expression.NewScope()
			defer s.Release()
			for n := range 200 {
				s.Bind(&transform.Message{Payload: fmt.Appendf(nil, `{"l":[0,2],"n":%d}`, n%4)}, nil)
				if got, err := s.Test(p); got != (n%2 == 0) || err != nil || s.Cost() == 0 {
					t.Errorf("message %d: %v, %v, cost %d", n, got, err, s.Cost())
				}
			}
		})
	}
	group.Wait()
}

// checkSource requires a position for every mistake, and no panic in the evaluation of a valid expression.
func checkSource(t interface{ Fatalf(string, ...any) }, source string, payload []byte) {
	_, err := evaluate(source, transform.Message{Subject: order.Subject, Header: order.Header, Payload: payload})
	var mistake *expression.Error
	switch {
	case err == nil:
	case strings.HasPrefix(err.Error(), "compile:") && !(errors.As(err, &mistake) && mistake.Column > 0):
		t.Fatalf("%q: %v has no column", source, err)
	case strings.HasPrefix(err.Error(), "internal error"):
		t.Fatalf("%q: %v", source, err)
	}
}

func TestAnyCombinationOfValuesEvaluatesOrFailsCleanly(t *testing.T) {
	t.Parallel()
	leaf := rapid.SampledFrom([]string{
		"json", "json.items", "json.total", "json.price", "json.card", "json.note", "dyn(header)", "dyn(tokens)",
		"dyn(publisher)", "dyn([])", "dyn({1: 2})", "dyn(b'a')",
	})
	form := rapid.SampledFrom([]string{
		"A + B", "A * B", "A == B", "A < B", "A in B", "A[B]", "A[?B].orValue(1)", "A.with(B)", "A.without(B)",
		"{A: B}", "A.map(x, x + B)", "A.join(B)", "A.split(B)", "A.replace(B, B)",
		"'%s'.format([A, B])", "size(A) + int(B)",
	})
	proptest.Check(t, func(t *rapid.T) {
		source := leaf.Draw(t, "leaf")
		for range rapid.IntRange(1, 3).Draw(t, "depth") {
			operands := rapid.Permutation([]string{source, leaf.Draw(t, "leaf")}).Draw(t, "operands")
			fill := strings.NewReplacer("A", operands[0], "B", operands[1])
			source = "dyn(" + fill.Replace(form.Draw(t, "form")) + ")"
		}
		checkSource(t, source, order.Payload)
	})
}

func FuzzExpression(f *testing.F) {
	f.Add(`json.items.map(i, i.with({"n": i.n + 1}))`, order.Payload)
	f.Add(`header.region == "eu" && json[0] >= 50`, []byte(`[50]`))
	f.Fuzz(func(t *testing.T, source string, payload []byte) { checkSource(t, source, payload) })
}

func BenchmarkCondition(b *testing.B) {
	for _, source := range []string{`header.region == "eu"`, `json.total > 1000`} {
		p, err := expression.CompileCondition(source)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(source, func(b *testing.B) {
			s := expression.NewScope()
			b.ReportAllocs()
			for b.Loop() {
				s.Bind(&order, nil)
				if holds, _ := s.Test(p); !holds {
					b.Fatal("no match")
				}
			}
		})
	}
}

//nolint:paralleltest // it measures the heap
func TestLeaseCoversTheMemoryOfPrograms(t *testing.T) {
	const copies = 4
	liveHeap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, element := range []string{`1`, `[]`, `json.a`, `!true`, `{1:1}`, `tokens.map(a,a)`, `"a".matches("a")`} {
		source := "[" + strings.Repeat(element+",", (expression.MaxLength-2)/(len(element)+1)) + "]"
		if _, err := expression.CompilePayload(source); err != nil { // the parser keeps what it learns
			t.Fatalf("%s: %v", element, err)
		}
		var budgets budget.Table
		programs, before := make([]*expression.Program, copies), liveHeap()
		for i := range programs {
			programs[i], _ = expression.CompilePayloadWithin(source, budgets.Of("A").NewLease())
		}
		used, charged := liveHeap()-before, budgets.Usage()["A"].Memory
		if testsize.MeasuresMemory() && used > charged {
			t.Errorf("a list of %s takes %d bytes, and %d are charged", element, used/copies, charged/copies)
		}
		runtime.KeepAlive(programs)
	}
}
