package peerproto

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func routeParser() *Parser {
	return &Parser{Dialect: Route, MaxControlLine: 200, MaxPayload: 1000, UnsubOrigin: true}
}

func describe(op *Op) string {
	return fmt.Sprintf("%d|%s|%s|%s|%s|%s|%d|%d|%s|%s", op.Kind, op.Origin, op.Account, op.Subject, op.Reply, op.Queue,
		op.Weight, op.HeaderSize, op.Payload, op.Arg)
}

// parseAll parses stream, offered in pieces of step bytes, and checks what holds for every operation.
func parseAll(t interface{ Fatalf(string, ...any) }, p *Parser, stream []byte, step int) (ops []string, err error) {
	var op Op
	for at, have := 0, 0; ; {
		n, err := p.Next(stream[at:have], &op)
		switch {
		case err != nil:
			return ops, err
		case n == 0 && have == len(stream):
			return ops, nil
		case n == 0:
			if need := p.Missing(stream[at:have]); need <= have-at {
				t.Fatalf("Missing(%q) = %d", stream[at:have], need)
			}
			have = min(have+step, len(stream))
			continue
		}
		var general Op
		if m, _ := p.parse(stream[at:have], &general); m != n || !reflect.DeepEqual(op, general) {
			t.Fatalf("the fast path read %+v, the general one %+v", op, general)
		}
		if bytes.ContainsAny(slices.Concat(op.Origin, op.Account, op.Subject, op.Reply), " \t\r\n") {
			t.Fatalf("a field of %q has white space", op.Line)
		}
		if op.Kind == OpMessage && op.Tail != nil {
			line, _, _ := strings.Cut(string(op.Tail), "\r\n")
			if want := 1 + min(len(op.Reply), 1) + min(op.HeaderSize, 1); len(strings.Split(line, " ")) != want ||
				!bytes.HasPrefix(op.Tail, op.Reply) || len(op.Tail) != len(line)+len(op.Payload)+4 {
				t.Fatalf("%q has the tail %q", op.Line, op.Tail)
			}
		}
		ops = append(ops, describe(&op))
		at += n
	}
}

func TestParserReadsEachForm(t *testing.T) {
	t.Parallel()
	dedicated, old := routeParser(), routeParser()
	dedicated.ImpliedAccount, old.UnsubOrigin = true, false
	leaf := &Parser{Dialect: Leaf, MaxControlLine: 200, MaxPayload: 1000, ImpliedAccount: true}
	for _, test := range []struct {
		parser      *Parser
		input, want string
	}{
		{routeParser(), "RMSG A foo 2\r\nhi\r\n", "10||A|foo|||0|0|hi|"},
		{routeParser(), "rmsg\tA  foo \t 12 2 \nhi\r\n", "10||A|foo|12||0|0|hi|"},
		{routeParser(), "RMSG A foo + r q1 \t q2 2\r\nhi\r\n", "10||A|foo|r|q1 q2|0|0|hi|"},
		{routeParser(), "RMSG A foo | q 0\r\n\r\n", "10||A|foo||q|0|0||"},
		{routeParser(), "RMSG A foo | 0\r\n\r\n", "10||A|foo||||0|0||"},
		{routeParser(), "HMSG A foo r 1 2\r\nhi\r\n", "10||A|foo|r||0|1|hi|"},
		{routeParser(), "LMSG C A foo 0 2\r\nhi\r\n", "10|C|A|foo|||0|0|hi|"},
		{routeParser(), "RS+ A foo q 99999999999\r\n", "6||A|foo||q|999999999|0||"},
		{routeParser(), "RS+ A foo q x\r\n", "6||A|foo||q|1|0||"},
		{routeParser(), "LS- C A foo q\r\n", "7|C|A|foo||q|0|0||"},
		{routeParser(), "INFO {} \r\n", "1||||||0|0||{}"},
		{routeParser(), "PUB foo 2\r\nhi\r\n", "11||||||0|0|hi|"},
		{routeParser(), "RJ+ A foo\r\n", "12||A|foo|||0|0||"},
		{routeParser(), "RJ- A foo\r\n", "13||A|foo|||0|0||"},
		{old, "LS- A foo q\r\n", "7||A|foo||q|0|0||"},
		{dedicated, "RMSG foo r 2\r\nhi\r\n", "10|||foo|r||0|0|hi|"},
		{leaf, "LMSG foo | q 2\r\nhi\r\n", "10|||foo||q|0|0|hi|"},
		{leaf, "LS+ foo q 2\r\n", "6|||foo||q|2|0||"},
	} {
		ops, err := parseAll(t, test.parser, []byte(test.input), 1)
		if err != nil || !slices.Equal(ops, []string{test.want}) {
			t.Errorf("%q: got %q, %v; want %q", test.input, ops, err, test.want)
		}
	}
}

func TestParserRefusesBadInput(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]error{
		"GET / HTTP/1.1":                    ErrUnknownOperation,
		"RMSG A 2\r\n":                      ErrArguments,
		"RMSG 2\r\n":                        ErrArguments,
		"RMSG A foo x2\r\n":                 ErrArguments,
		"RMSG A foo r q 2\r\n":              ErrArguments,
		"RMSG A foo 1234567890\r\n":         ErrArguments,
		"HMSG A foo 3 2\r\n":                ErrArguments,
		"RS+ A foo q\r\n":                   ErrArguments,
		"RJ+ A foo q\r\n":                   ErrArguments,
		"RS+ A\r\n":                         ErrArguments,
		"RS- A foo q 1\r\n":                 ErrArguments,
		"RMSG A foo 1001\r\n":               ErrPayload,
		"RMSG A foo 1\r\nhi\r\n":            ErrPayloadEnd,
		"RS+ A " + strings.Repeat("x", 199): ErrControlLine,
	} {
		if _, err := parseAll(t, routeParser(), []byte(input), 1); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", input, err, want)
		}
	}
}

func TestParserReadsWhatTheWritersWrite(t *testing.T) {
	t.Parallel()
	word := rapid.StringMatching(`[a-c0-9.$+|é]{1,20}`)
	optional := rapid.OneOf(rapid.Just(""), word)
	proptest.Check(t, func(t *rapid.T) {
		p := routeParser()
		p.Dialect = rapid.SampledFrom([]Dialect{Route, Gateway, Leaf}).Draw(t, "dialect")
		p.MaxControlLine, p.ImpliedAccount = 1000, p.Dialect == Leaf || rapid.Bool().Draw(t, "dedicated")
		var stream []byte
		var want []string
		for range rapid.IntRange(1, 6).Draw(t, "operations") {
			op := Op{Subject: []byte(word.Draw(t, "subject"))}
			if !p.ImpliedAccount {
				op.Account = []byte(word.Draw(t, "account"))
			}
			if rapid.Bool().Draw(t, "message") {
				op.Kind, op.Reply = OpMessage, []byte(optional.Draw(t, "reply"))
				op.Queue = []byte(strings.Join(rapid.SliceOfN(word, 0, 3).Draw(t, "queues"), " "))
				op.Payload = rapid.SliceOfN(rapid.Byte(), 0, 300).Draw(t, "payload")
				op.HeaderSize = rapid.IntRange(0, len(op.Payload)).Draw(t, "header")
				stream = p.Dialect.AppendMessageLine(stream, AppendPrefix(nil, string(op.Account), op.Subject),
					&MessageLine{Reply: op.Reply, Queues: op.Queue, HeaderSize: op.HeaderSize, Size: len(op.Payload)})
				stream = append(append(stream, op.Payload...), crlf...)
			} else {
				count := rapid.IntRange(0, 200).Draw(t, "count")
				op.Kind, op.Queue = OpUnsub, []byte(optional.Draw(t, "queue"))
				if count > 0 {
					op.Kind, op.Weight = OpSub, count*min(len(op.Queue), 1)
				}
				start := len(stream)
				stream = p.Dialect.AppendInterest(stream, string(op.Account), string(op.Subject),
					string(op.Queue), count)
				if p.Dialect != Leaf && len(op.Queue) == 0 && rapid.Bool().Draw(t, "mark") {
					op.Kind = map[Kind]Kind{OpSub: OpMark, OpUnsub: OpUnmark}[op.Kind]
					ToStreamMark(stream[start:])
				}
			}
			want = append(want, describe(&op))
		}
		got, err := parseAll(t, p, stream, rapid.IntRange(1, 500).Draw(t, "step"))
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%q: got %q, %v; want %q", stream, got, err, want)
		}
	})
}

func FuzzParser(f *testing.F) {
	f.Add([]byte("RMSG A foo + r q 2\r\nhi\r\nHMSG A foo r 1 2\r\nhi\r\nLS+ C A foo q 1\r\nPING\r\n"), uint8(0))
	f.Add([]byte("LMSG foo r\t2\r\nhi\r\nHMSG foo 1\t2\r\nhi\r\nHMSG foo 1 \t2\r\nhi\r\nA- B\r\n-ERR 'x'\r\n"),
		uint8(5))
	f.Add([]byte("RMSG A foo | q 8\r\n12345678\r\nRMSG A foo 12 8\r\n12345678\r\n"), uint8(0))
	f.Add([]byte("RS+ A foo\r\nRJ+ A foo\r\nRJ- A foo\r\n"), uint8(0))
	f.Fuzz(func(t *testing.T, stream []byte, variant uint8) {
		p := routeParser()
		p.Dialect, p.ImpliedAccount = 1<<(variant%3), variant&4 != 0
		whole, wholeErr := parseAll(t, p, stream, len(stream))
		split, splitErr := parseAll(t, p, stream, 1)
		if !slices.Equal(whole, split) || wholeErr != splitErr {
			t.Fatalf("whole: %q, %v; split: %q, %v", whole, wholeErr, split, splitErr)
		}
	})
}

func TestParsingAMessageAllocatesNothing(t *testing.T) {
	p, input := routeParser(), []byte("RMSG A foo + r q1 q2 2\r\nhi\r\n")
	var op Op
	if n := testing.AllocsPerRun(100, func() { p.Next(input, &op) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAckSuffixIsAddedOnceAndSplitOff(t *testing.T) {
	t.Parallel()
	const ack = "$JS.ACK.S@x.p.1.1.1.17.0"
	prefix := AppendPrefix(nil, "A", []byte("d"))
	for _, reply := range []string{ack, ack + "@s@one"} {
		line := Route.AppendMessageLine(nil, prefix, &MessageLine{Reply: []byte(reply), Stored: []byte("s@one")})
		if want := "RMSG A d " + ack + "@s@one 0\r\n"; string(line) != want {
			t.Errorf("got %q, want %q", line, want)
		}
	}
	if reply, subject := SplitAck([]byte(ack + "@s@one")); string(reply) != ack || string(subject) != "s@one" {
		t.Errorf("split into %q and %q", reply, subject)
	}
}

func TestHasQueueMatchesWholeNames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"a": true, "bb": true, "ccc": true, "b": false, "cc": false} {
		if HasQueue([]byte("a bb ccc"), name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}

func BenchmarkParser(b *testing.B) {
	p, input := routeParser(), []byte("RMSG $G bench.subject 128\r\n"+strings.Repeat("x", 128)+crlf)
	var op Op
	for b.Loop() {
		p.Next(input, &op)
	}
}
