package online

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func randomToken(random *rand.Rand) string {
	return strings.Repeat([]string{"a", "*.", "é", "\u00a0", "\f", "7"}[random.IntN(6)], 1+random.IntN(3))
}

func TestMessageLinesAreParsed(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		want := messageLine{subject: []byte(randomToken(random)), size: random.IntN(1 << 20)}
		if random.IntN(2) == 0 {
			want.reply = []byte(randomToken(random))
		}
		line := fmt.Sprintf("MSG %s 1 %s %d\r\n", want.subject, want.reply, want.size)
		if random.IntN(2) == 0 {
			want.headerSize = random.IntN(want.size + 1)
			line = fmt.Sprintf("HMSG %s 1 %s %d %d\r\n", want.subject, want.reply, want.headerSize, want.size)
		}
		if got, ok := parseMessageLine([]byte(line)); !ok || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%q: got %v, %v", line, got, ok)
		}
	}
}

func TestSourceHeadersAreParsed(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	for range 1000 {
		label, want, rules := randomToken(random), random.Uint64(), randomToken(random)+" "+randomToken(random)
		for value, wantKey := range map[string]string{
			fmt.Sprint(label, " ", want):                             label,
			fmt.Sprint(label, " ", want, " ", rules):                 label + " " + rules,
			fmt.Sprint(label, " ", want, " ", rules, " subject abc"): label + " " + rules,
		} {
			if key, seq, ok := parseSourceHeader([]byte(value)); !ok || key != wantKey || seq != want {
				t.Fatalf("%q: got %q, %d, %v", value, key, seq, ok)
			}
		}
	}
}

func FuzzParsers(f *testing.F) {
	f.Add([]byte("HMSG a 1 b 12 14\r\n"))
	f.Add([]byte("UP 7 > >"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if m, ok := parseMessageLine(text); ok && (m.headerSize < 0 || m.headerSize > m.size || m.size > maxFrame) {
			t.Errorf("%q gives %v", text, m)
		}
		if key, _, ok := parseSourceHeader(text); ok && len(key) >= len(text) {
			t.Errorf("%q gives the key %q", text, key)
		}
	})
}
