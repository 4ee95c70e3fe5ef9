package wire

import (
	"testing"
	"time"
)

func TestParseAck(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]struct {
		kind AckKind
		rest string
	}{
		"": {Ack, ""}, "+ACK": {Ack, ""}, "+OK": {Ack, ""},
		"+ack": {AckUnknown, ""}, "+ACK ": {AckUnknown, ""},
		"+WPI": {AckProgress, ""}, "+WPI ": {AckUnknown, ""},
		"-NAK": {Nak, ""}, "-NAKxyz": {Nak, "xyz"}, "-NAK  300ms ": {Nak, "300ms"},
		"+NXT": {AckNext, ""}, "+NXT 3": {AckNext, "3"}, `+NXT {"batch":2}`: {AckNext, `{"batch":2}`},
		"+TERM": {AckTerm, ""}, "+TERM no use ": {AckTerm, "no use"}, "+TERMfoo": {AckTerm, "foo"},
		"+TER": {AckUnknown, ""}, "hello": {AckUnknown, ""},
	} {
		if kind, rest := ParseAck([]byte(body)); kind != want.kind || string(rest) != want.rest {
			t.Errorf("%q: %d %q, want %d %q", body, kind, rest, want.kind, want.rest)
		}
	}
}

func TestParseNakDelay(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"": 0, "300ms": 300 * time.Millisecond, `{"delay":5000}`: 5000, "{}": 0, `{"delay":-5}`: 0,
		"-3s": 0, "soon": 0, `{"delay":"x"}`: 0, "{": 0,
	} {
		if got := ParseNakDelay([]byte(text)); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

func TestMetadataRoundTripsWithoutAllocating(t *testing.T) {
	want := Metadata{Deliveries: 2, StreamSeq: 1<<64 - 1, ConsumerSeq: 10, Timestamp: 1700000000000000000}
	text := want.Append(nil)
	if string(text) != "2.18446744073709551615.10.1700000000000000000.0" {
		t.Fatalf("written as %s", text)
	}
	for _, more := range []string{"", ".more", ".and.more"} {
		if got, ok := ParseMetadata(append(text, more...)); !ok || got != want {
			t.Errorf("%s%s: %+v %t", text, more, got, ok)
		}
	}
	for _, bad := range []string{
		"", "1", "1.2.3.4", "1.2.3.4.", "1..3.4.5", "1.x.3.4.5", "1.18446744073709551616.3.4.5",
		"-1.2.3.4.5", ".....", "1.2.3.4.5x",
	} {
		if got, ok := ParseMetadata([]byte(bad)); ok {
			t.Errorf("%q was read as %+v", bad, got)
		}
	}
	if n := testing.AllocsPerRun(100, func() {
		ParseMetadata(text)
		ParseAck(nil)
	}); n != 0 {
		t.Errorf("reading an acknowledgement allocates %v times", n)
	}
}

func FuzzAck(f *testing.F) {
	f.Add([]byte("+NXT 3"), []byte("1.2.3.4.5"))
	f.Add([]byte(`-NAK {"delay":7}`), []byte("1.2.3.4.5.6"))
	f.Fuzz(func(t *testing.T, body, tokens []byte) {
		kind, rest := ParseAck(body)
		if delay := ParseNakDelay(rest); delay < 0 || kind == Ack && len(rest) > 0 {
			t.Errorf("%q: %d with %q and %v", body, kind, rest, delay)
		}
		if p, ok := ParseMetadata(tokens); ok {
			if again, ok := ParseMetadata(p.Append(nil)); !ok || again != p {
				t.Errorf("%q: %+v is read back as %+v", tokens, p, again)
			}
		}
	})
}
