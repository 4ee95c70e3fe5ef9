package topic

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject"
)

func TestFilterSubject(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]string{
		"#": ">", "/#": "/.>", "foo//#": "foo./.>", "+": "*", "/+": "/.*", "+/": "*./", "foo//+//bar": "foo./.*./.bar",
		"foo.bar/#": "foo//bar.>", "a/*": "a.*", "a/>": "a.>", "a b/ /+": "a/%20b./%20.*", "a.%20": "a//%20",
	} {
		if got, err := FilterSubject(filter); got != want || err != nil {
			t.Errorf("%q: got %q (%v), want %q", filter, got, err, want)
		}
	}
}

func TestLongSubjectIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := Subject(strings.Repeat(".", MaxLength/2+1)); !errors.Is(err, ErrTooLong) {
		t.Errorf("got %v", err)
	}
}

// check verifies that an accepted topic or filter is a well-formed subject, and that a topic converts back.
func check(t *testing.T, text string) {
	if s, err := FilterSubject(text); err == nil && (subject.HasSeparator([]byte(s)) || strings.Contains("."+s+".", "..")) {
		t.Fatalf("the filter %q became %q", text, s)
	}
	s, err := Subject(text)
	if err == nil && (subject.HasSeparator([]byte(s)) || strings.Contains("."+s+".", "..") || Name(s) != text) {
		t.Fatalf("the topic %q became %q, and then %q", text, s, Name(s))
	}
	if name := Name(text); strings.ContainsAny(name, "+#\x00") || strings.ToValidUTF8(name, "") != name {
		t.Fatalf("the subject %q became the topic %q", text, name)
	}
}

func TestRandomTopicsConvertBack(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	parts := strings.Split("a,b,/,/,/,.,.,é,$,*,>,+,#, , ,%20,\n,\x00,\xff", ",")
	for range 20000 {
		var text string
		for range random.IntN(8) {
			text += parts[random.IntN(len(parts))]
		}
		check(t, text)
	}
}

func FuzzTopic(f *testing.F) {
	for _, seed := range []string{"a/b", "//.foo.//", "+/a/#", "é\r\n"} {
		f.Add(seed)
	}
	f.Fuzz(check)
}

func TestIndexFindsTheFiltersThatMatch(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	pick := func(tokens ...string) string {
		var picked []string
		for range 1 + random.IntN(3) {
			picked = append(picked, tokens[random.IntN(len(tokens))])
		}
		return strings.Join(picked, ".")
	}
	var index Index[string]
	filters := make(map[string]bool)
	for range 3000 {
		filter, name := pick("a", "$b", "*")+[]string{"", ".>"}[random.IntN(2)], pick("a", "$b")
		filters[filter] = !filters[filter]
		if filters[filter] {
			index.Set(filter, filter)
		} else {
			index.Delete(filter)
		}
		found := make(map[string]int)
		index.Match(name, func(f string) bool {
			found[f]++
			return true
		})
		for f, present := range filters {
			if want := present && Matches(f, name); found[f] > 1 || (found[f] == 1) != want {
				t.Fatalf("%q was found %d times for %q", f, found[f], name)
			}
		}
	}
}
