package jetstream

import (
	"testing"
	"time"
)

func TestParseAck(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]struct {
		kind ackKind
		rest string
	}{
		"": {ackDone, ""}, "+ACK": {ackDone, ""}, "+OK": {ackDone, ""}, "+ack": {ackUnknown, ""}, "+ACK ": {ackUnknown, ""},
		"+WPI": {ackProgress, ""}, "+WPI ": {ackUnknown, ""},
		"-NAK": {ackAgain, ""}, "-NAKxyz": {ackAgain, "xyz"}, "-NAK  300ms ": {ackAgain, "300ms"},
		"+NXT": {ackNext, ""}, "+NXT 3": {ackNext, "3"}, `+NXT {"batch":2}`: {ackNext, `{"batch":2}`},
		"+TERM": {ackGiveUp, ""}, "+TERM no use ": {ackGiveUp, "no use"}, "+TERMfoo": {ackGiveUp, "foo"},
		"+TER": {ackUnknown, ""}, "hello": {ackUnknown, ""},
	} {
		if kind, rest := parseAck([]byte(body)); kind != want.kind || string(rest) != want.rest {
			t.Errorf("%q: %d %q, want %d %q", body, kind, rest, want.kind, want.rest)
		}
	}
}

func TestParseNakDelay(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"": 0, "300ms": 300 * time.Millisecond, `{"delay":5000}`: 5000, "{}": 0, `{"delay":-5}`: 0, "-3s": 0, "soon": 0, `{"delay":"x"}`: 0, "{": 0,
	} {
		if got := parseNakDelay([]byte(text)); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

func TestAckPosition(t *testing.T) {
	want := ackPosition{attempts: 2, stream: 1<<64 - 1, consumer: 10, stored: 1700000000000000000, pending: 0}
	text := want.append(nil)
	if string(text) != "2.18446744073709551615.10.1700000000000000000.0" {
		t.Fatalf("written as %s", text)
	}
	for _, more := range []string{"", ".more", ".and.more"} {
		if got, ok := parseAckPosition(append(text, more...)); !ok || got != want {
			t.Errorf("%s%s: %+v %t", text, more, got, ok)
		}
	}
	for _, bad := range []string{"", "1", "1.2.3.4", "1.2.3.4.", "1..3.4.5", "1.x.3.4.5", "1.18446744073709551616.3.4.5", "-1.2.3.4.5", ".....", "1.2.3.4.5x"} {
		if got, ok := parseAckPosition([]byte(bad)); ok {
			t.Errorf("%q was read as %+v", bad, got)
		}
	}
	if n := testing.AllocsPerRun(100, func() {
		parseAckPosition(text)
		parseAck(nil)
	}); n != 0 {
		t.Errorf("reading an acknowledgement allocates %v times", n)
	}
}

func FuzzAck(f *testing.F) {
	f.Add([]byte("+NXT 3"), []byte("1.2.3.4.5"))
	f.Add([]byte(`-NAK {"delay":7}`), []byte("1.2.3.4.5.6"))
	f.Fuzz(func(t *testing.T, body, tokens []byte) {
		kind, rest := parseAck(body)
		if delay := parseNakDelay(rest); delay < 0 || kind == ackDone && len(rest) > 0 {
			t.Errorf("%q: %d with %q and %v", body, kind, rest, delay)
		}
		if p, ok := parseAckPosition(tokens); ok {
			if again, ok := parseAckPosition(p.append(nil)); !ok || again != p {
				t.Errorf("%q: %+v is read back as %+v", tokens, p, again)
			}
		}
	})
}
