package selector

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

// checkKeySource compares the key that a value of metakey.OrderBy finds with one found by splitting.
func checkKeySource(t *testing.T, text, subject string) {
	source, err := parseKeySource(text)
	if err != nil {
		return
	}
	want, tokens := "", strings.Split(subject, ".")
	switch {
	case text == "subject":
		want = subject
	case strings.HasPrefix(text, "header:"):
		want = "value"
	case source.token < 1:
		t.Fatalf("%q was accepted as %+v", text, source)
	case source.token <= len(tokens):
		want = tokens[source.token-1]
	}
	header := fmt.Appendf(nil, "NATS/1.0\r\n%s: value\r\n\r\n", strings.ToUpper(source.header))
	if got := source.keyOf(&transform.Message{Subject: []byte(subject), Header: header}); string(got) != want {
		t.Errorf("%q finds %q in %q, want %q", text, got, subject, want)
	}
}

func TestRandomKeySourcesFindTheirKeys(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	kinds := []string{"subject", "token:", "header:", "token", ""}
	pieces := []string{"", "", "0", "1", "2", "3", "4", "-", "Id", ":", " ", "\r\n", "99999999999999999999"}
	for range 5000 {
		text := kinds[random.IntN(len(kinds))] + pieces[random.IntN(len(pieces))] + pieces[random.IntN(len(pieces))]
		checkKeySource(t, text, "a.bb.c"[:1+random.IntN(6)])
	}
}

func TestInvalidKeySourcesAreRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"Subject", "subject:1", "token", "token:0", "token:-1", "header:", "header:a b"} {
		if _, err := parseKeySource(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzKeySource(f *testing.F) {
	f.Add("token:2", "a.b.c")
	f.Add("header:Id", "a")
	f.Fuzz(checkKeySource)
}
