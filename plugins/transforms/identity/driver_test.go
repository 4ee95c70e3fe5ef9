package identity

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

var ann = &transform.Identity{User: "ann", Account: "A", Tags: []string{"x", "y"}, Address: "192.0.2.1"}

func block(lines ...string) []byte {
	return []byte("NATS/1.0\r\n" + strings.Join(append(lines, "", ""), "\r\n"))
}

func TestConformance(t *testing.T) {
	becomes := func(block []byte) []transformtest.Want {
		m := transform.Message{Subject: []byte("a"), Header: block}
		return []transformtest.Want{{Verdict: transform.Replaced, Messages: []transform.Message{m}}}
	}
	with := func(block []byte) transform.Message { return transform.Message{Subject: []byte("a"), Header: block} }
	transformtest.Run(t, transformtest.Suite{
		Driver: Driver{}, Settings: `{"header": "Sender"}`,
		Invalid: map[string]string{
			"empty name": `{"header": ""}`, "colon": `{"header": "a:b"}`, "line break": `{"header": "a\r\nb"}`,
			"MQTT's": `{"header": "Nmqtt-Pub"}`, "unknown value": `{"value": "password"}`,
		},
		Cases: []transformtest.Case{
			{Name: "adds", Publisher: ann, Message: with(nil), Want: becomes(block("Sender: ann"))},
			{
				Name: "replaces", Publisher: ann, Message: with(block("SENDER: root", "A:b", "Sender : root")),
				Want: becomes(block("A:b", "Sender: ann")),
			},
			{
				Name: "keeps the status", Publisher: ann, Message: with([]byte("NATS/1.0 503\r\n\r\n")),
				Want: becomes([]byte("NATS/1.0 503\r\nSender: ann\r\n\r\n")),
			},
			{
				Name: "rejects what it cannot repair", Publisher: ann, Message: with(block("no colon")),
				Want: []transformtest.Want{{Verdict: transform.Rejected, Reason: "malformed header"}},
			},
			{Name: "removes without a publisher", Message: with(block("sender: root")), Want: becomes(nil)},
			{
				Name: "keeps without a publisher", Message: with(block("A: b")),
				Want: []transformtest.Want{{Verdict: transform.Unchanged}},
			},
		},
	})
}

// stamp returns the header block that a transformer makes of one, or false for a rejection.
func stamp(t testing.TB, s transform.Transformer, p *transform.Identity, original []byte) ([]byte, bool) {
	batch := &transform.Batch{Publisher: p, Messages: []transform.Message{{Header: original}}}
	var answer transform.Answer
	if err := s.Transform(t.Context(), batch, &answer); err != nil {
		t.Fatal(err)
	}
	r := answer.Result(0, 0)
	if r.Verdict == transform.Replaced {
		return r.Message(0, batch.Messages[0]).Header, true
	}
	return original, r.Verdict == transform.Unchanged
}

func TestEachValue(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"user": "ann", "account": "A", "tags": "x,y", "address": "192.0.2.1",
		"json": `{"user":"ann","account":"A","tags":["x","y"],"address":"192.0.2.1"}`,
	} {
		s, _ := transformtest.Open(t, Driver{}, `{"value": "`+value+`"}`)
		if got, _ := stamp(t, s, ann, nil); !bytes.Equal(got, block("Publisher: "+want)) {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}

func TestUserNamesStayOneValue(t *testing.T) {
	t.Parallel()
	s, _ := transformtest.Open(t, Driver{}, `{}`)
	for user, want := range map[string]string{
		"a\r\nAdmin: yes": "a%0D%0AAdmin: yes", "root ": "root%20", " ": "%20", "a\x00": "a%00", "Jürgen K": "Jürgen K",
	} {
		if got, _ := stamp(t, s, &transform.Identity{User: user}, nil); !bytes.Equal(got, block("Publisher: "+want)) {
			t.Errorf("%q: got %q, want %q", user, got, want)
		}
	}
}

// checkNoForgery checks that even a lenient client finds only the driver's field in the result for a block.
func checkNoForgery(t *testing.T, s transform.Transformer, text string) (passed bool) {
	for p, want := range map[*transform.Identity][]string{ann: {"ann"}, nil: nil} {
		var got []byte
		got, passed = stamp(t, s, p, []byte(text))
		if !passed {
			continue
		}
		var senders []string
		for line := range strings.FieldsFuncSeq(string(got), func(r rune) bool { return r == '\r' || r == '\n' }) {
			if name, value, _ := strings.Cut(line, ":"); strings.EqualFold(strings.TrimSpace(name), "Sender") {
				senders = append(senders, strings.TrimSpace(value))
			}
		}
		if !slices.Equal(senders, want) || len(got) > 0 && !header.Valid(got) {
			t.Fatalf("%q becomes %q", text, got)
		}
	}
	return passed
}

func TestNoRandomBlockKeepsAForgery(t *testing.T) {
	t.Parallel()
	s, _ := transformtest.Open(t, Driver{}, `{"header": "Sender"}`)
	pieces := []string{"\r\n", "\r\nSender: ", "\r\nA: ", "\r", "\n", ":", " ", "\t", "sender", "SENDER", "x", "\x00"}
	random := rand.New(rand.NewPCG(1, 2))
	passed := 0
	for range 10_000 {
		text := []string{"", "NATS/1.0", "NATS/1.0 503"}[random.IntN(3)]
		for range random.IntN(8) {
			text += pieces[random.IntN(len(pieces))]
		}
		if checkNoForgery(t, s, text+[]string{"", "\r\n\r\n"}[random.IntN(2)]) {
			passed++
		}
	}
	if passed < 1000 {
		t.Errorf("only %d blocks passed", passed)
	}
}

func FuzzForgery(f *testing.F) {
	s, _ := transformtest.Open(f, Driver{}, `{"header": "Sender"}`)
	f.Add("NATS/1.0\r\nsender : root\r\n\r\n")
	f.Add("NATS/1.0\nSender: root\r\nA: b\rSender: root\r\n\r\nSender: root")
	f.Fuzz(func(t *testing.T, text string) { checkNoForgery(t, s, text) })
}
