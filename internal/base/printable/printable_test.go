package printable

import (
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestLineBlanksWhatActsOnATerminal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a\r\nb\t\x1b[2J\x7f\u009b": "a  b  [2J  ",
		"safe\u202egnp.exe":         "safe gnp.exe",
		"a\u2028b\u2029c":           "a b c",
		"a\u200bb\ufeffc":           "a b c",
		"\xff":                      "\ufffd",
	} {
		if got := Line(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

func TestLineKeepsLanguagesAndEmoji(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"Köln\u00a0日本", "می\u200cروم", "👩\u200d💻", "🏴\U000e0067\U000e007f"} {
		if got := Line(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestEveryBidirectionalControlIsAControl(t *testing.T) {
	t.Parallel()
	for r := range unicode.MaxRune {
		if unicode.Is(unicode.Bidi_Control, r) && !IsControl(r) {
			t.Errorf("%U is let through", r)
		}
	}
}

func TestAnyTextBecomesPrintable(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		text := rapid.String().Draw(t, "text") + string(rapid.SliceOf(rapid.Byte()).Draw(t, "bytes"))
		quoted := Quoted(text)
		for _, got := range []string{Line(text), Replace(text, -1), quoted} {
			if !utf8.ValidString(got) || strings.ContainsFunc(got, IsControl) {
				t.Fatalf("%q became %q", text, got)
			}
		}
		if back, _ := strconv.Unquote(quoted); quoted != text && back != text {
			t.Fatalf("%q was quoted as %s", text, quoted)
		}
	})
}
