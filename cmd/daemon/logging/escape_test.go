package logging

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/printable"
)

func TestEscaping(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                     "",
		`plain "q" \n Ω 日本`:    `plain "q" \n Ω 日本`,
		"a\r\n[7] [INF] b":     `a\r\n[7] [INF] b`,
		"\t\x00\x1b[2J\x7f":    `\t\x00\x1b[2J\u007f`,
		"\u0085\u2028\u202e.":  `\u0085\u2028\u202e.`,
		"\xff\xc3 \ufffd\xe2.": "\\xff\\xc3 \ufffd\\xe2.",
	} {
		if got := string(appendEscaped(nil, []byte(text))); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

func TestEscapedTextIsCutAfterEscaping(t *testing.T) {
	t.Parallel()
	if got := string(entry{text: []byte("\n\n\n\n\n")}.escapedText(4)); got != `\n\n` {
		t.Errorf("got %q", got)
	}
}

// checkEscaped requires one line of valid UTF-8 from which the text can be recovered.
func checkEscaped(t *testing.T, text string) {
	t.Helper()
	got := string(appendEscaped(nil, []byte(text)))
	if !utf8.ValidString(got) || strings.ContainsFunc(got, printable.IsControl) {
		t.Fatalf("%q became %q", text, got)
	}
	if strings.ContainsAny(text, `\"`) {
		return
	}
	if back, err := strconv.Unquote(`"` + got + `"`); err != nil || back != text {
		t.Fatalf("%q became %q, which reads as %q, %v", text, got, back, err)
	}
}

func TestEscapedTextIsOneRecoverableLine(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var text []byte
		for range random.IntN(8) {
			text = utf8.AppendRune(append(text, byte(random.Uint32())), random.Int32N(0x2100))
		}
		checkEscaped(t, string(text))
	}
}

func FuzzEscape(f *testing.F) {
	f.Add("a\r\n\x1b\u2028\xff")
	f.Fuzz(checkEscaped)
}
