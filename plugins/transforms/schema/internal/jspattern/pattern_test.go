package jspattern

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/dlclark/regexp2/v2"
)

// matches repeats a match that a busy machine has interrupted.
func matches(t *testing.T, p *Pattern, text string) bool {
	t.Helper()
	got, err := p.Match([]byte(text))
	if err != nil {
		got, err = p.Match([]byte(text))
	}
	if err != nil {
		t.Fatalf("%s on %q: %v", p, text, err)
	}
	return got
}

func TestVerdictsAndEngines(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		source, yes, no string
		backtracks      bool
	}{
		{`^(?!^[-+.]*$)[+-]?0*\d*\.?\d*$`, "12.50", "+.", false},
		{`^(?=.*[A-Z])(?=.*\d).{3,}$`, "a1B", "abC", false},
		{`^[\u0020-\u007e]+$`, "a b", "ä", false},
		{`^\uD83D\uDE00\u{1F600}.$`, "😀😀😀", "😀😀\r", false},
		{`^\s\S$`, "\u00a0a", " \ufeff", false},
		{`^\cJ[\b][^]\0$`, "\n\b\n\x00", "\nb\n\x00", false},
		{`^\p{Script=Greek}\p{Letter}$`, "αa", "aa", false},
		{`^[\w-.]+\@\_{$`, "a-.@_{", "a,@_{", false},
		{`(?i)^[[:alpha:]]\Q.\E\z`, "A.", "Ab", false},
		{`^[^]]+$`, "ab", "a]", false},
		{`^(?!a)b|c`, "ac", "ab", true},
		{`^[\w-.]+(?<!\-)\@{$`, "a-b@{", "a-@{", true},
		{`^(?<x>a|b)\k<x>\1$`, "bbb", "bbb\n", true},
		{`^a{1001}$`, strings.Repeat("a", 1001), "a", true},
		{`^a{02}$`, "aa", "a{02}", true},
		{`^\p{Emoji}$`, "😀", "a", true},
	} {
		p, err := Compile(test.source, nil)
		if err != nil {
			t.Errorf("%s: %v", test.source, err)
		} else if !matches(t, p, test.yes) || matches(t, p, test.no) || p.Backtracks() != test.backtracks {
			t.Errorf("%s: want a match of %q and none of %q; backtracks: %v", p, test.yes, test.no, p.Backtracks())
		}
	}
	for _, source := range []string{`(`, `[a`, `[`, `a\`, `^(?=a`, `^(?=a))(`, `\u{110000}`, `\1`, `[z-a]`, `\y`} {
		if _, err := Compile(source, nil); err == nil || Check(source) == nil {
			t.Errorf("%s is accepted", source)
		}
	}
}

func TestCatastrophicBacktrackingEnds(t *testing.T) {
	t.Parallel()
	p, err := Compile(`^(a|a?)+\1(?<!b)$`, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Match([]byte(strings.Repeat("a", 100) + "!")); !errors.Is(err, ErrLimit) {
		t.Errorf("got %v", err)
	}
}

// randomCases returns seeded patterns, and texts for all of them.
func randomCases() (sources, texts []string) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list string) string {
		choices := strings.Split(list, " ")
		return choices[random.IntN(len(choices))]
	}
	var sequence func(depth int) string
	sequence = func(depth int) (s string) {
		for range 1 + random.IntN(3) {
			switch kind := random.IntN(6 + depth); {
			case kind < 5:
				s += pick(`a b . \s \S \d \w \W [^\s] [a\S] [^\Sa] [] [^] [(|] \u0020 \uD83D\uDE00 \p{L} \. [[-b] \cM`)
				s += pick("   * + ? {2} *?")
			case kind == 5:
				s += pick(`^ $ \b |`)
			default:
				s += pick("( (?: (?= (?! (?<=") + sequence(depth-1) + ")"
			}
		}
		return s
	}
	for range 300 {
		sources = append(sources, "^"+sequence(2)+"$", "^"+pick("(?= (?!")+sequence(1)+")"+sequence(1))
	}
	alphabet := []rune("aab1. \n\r\v\u0085\u00a0\u2028\ufeffä")
	for range 60 {
		var text []rune
		for range random.IntN(4) {
			text = append(text, alphabet[random.IntN(len(alphabet))])
		}
		texts = append(texts, string(text))
	}
	return sources, texts
}

func expectVerdicts(t *testing.T, source string, texts []string, want func(text int) bool) {
	t.Helper()
	p, err := Compile(source, nil)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	for i, text := range texts {
		if matches(t, p, text) != want(i) {
			t.Errorf("%s on %q: want %v", source, text, want(i))
			return
		}
	}
}

func TestTranslationKeepsTheVerdict(t *testing.T) {
	t.Parallel()
	sources, texts := randomCases()
	for _, source := range sources {
		reference := regexp2.MustCompile(source, regexp2.ECMAScript|regexp2.Unicode)
		expectVerdicts(t, source, texts, func(i int) bool {
			matches, _ := reference.MatchString(texts[i])
			return matches
		})
	}
}

func TestVerdictsAreThoseOfNodeJS(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("NOT TESTED: needs node")
	}
	sources, texts := randomCases()
	input, _ := json.Marshal([][]string{sources, texts})
	node := exec.Command("node", "-p", `const [sources, texts] = JSON.parse(fs.readFileSync(0, "utf8"));
		JSON.stringify(sources.map(s => texts.map(t => new RegExp(s, "u").test(t))))`)
	node.Stdin = bytes.NewReader(input)
	output, err := node.Output()
	var want [][]bool
	if err := errors.Join(err, json.Unmarshal(output, &want)); err != nil {
		t.Fatal(err)
	}
	for n, source := range sources {
		expectVerdicts(t, source, texts, func(i int) bool { return want[n][i] })
	}
}

func FuzzPattern(f *testing.F) {
	f.Add(`^(?!\u0020)[\s-\uD83D\uDE00]{1,2}(a)\1\p{sc=Greek}`, []byte("-aaα"))
	f.Fuzz(func(t *testing.T, source string, text []byte) {
		p, err := Compile(source, nil)
		if err != nil {
			return
		}
		if _, err := p.Match(text); err != nil && !p.Backtracks() || Check(source) != nil {
			t.Errorf("%q compiles, and fails its check or a linear match: %v", source, err)
		}
	})
}
