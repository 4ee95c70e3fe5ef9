package state

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// checkReleaseRequest verifies that a body is either refused, or names a session and a token and loses nothing.
func checkReleaseRequest(t *testing.T, body string) {
	r, isValid := parseReleaseRequest(body)
	if isValid && (r.hash == "" || r.token == "" || strings.Contains(r.hash, " ") || string(r.encode()) != body) {
		t.Fatalf("%q was read as %+v", body, r)
	}
}

func TestReleaseRequestIsReadAsItWasWritten(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	text := func() string {
		const alphabet = "aZ7 .\x00\n"
		b := make([]byte, random.IntN(6))
		for i := range b {
			b[i] = alphabet[random.IntN(len(alphabet))]
		}
		return string(b)
	}
	for range 5000 {
		checkReleaseRequest(t, text())
		want := releaseRequest{Hash(text()), text()}
		if got, isValid := parseReleaseRequest(string(want.encode())); got != want || isValid != (want.token != "") {
			t.Fatalf("%+v was read as %+v, valid: %t", want, got, isValid)
		}
	}
}

func FuzzReleaseRequest(f *testing.F) {
	for _, body := range []string{"LDWVWtTn TOKEN", "LDWVWtTn ", " TOKEN", "a b c", ""} {
		f.Add(body)
	}
	f.Fuzz(checkReleaseRequest)
}
