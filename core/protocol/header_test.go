package protocol

import (
	"math/rand/v2"
	"regexp"
	"testing"
)

// headerGrammar states what ValidHeader accepts in another way.
var headerGrammar = regexp.MustCompile(`^NATS/1\.0( [^\r\n\x00]*)?\r\n([!-9;-~]+:[^\r\n\x00]*\r\n)*\r\n$`)

func checkHeader(t *testing.T, block string) {
	t.Helper()
	if got, want := ValidHeader([]byte(block)), headerGrammar.MatchString(block); got != want {
		t.Fatalf("ValidHeader(%q) = %v, want %v", block, got, want)
	}
}

func TestValidHeaderFollowsTheGrammar(t *testing.T) {
	t.Parallel()
	pieces := []string{"\r\n", "\r\n", "\r\nA: b", "\r\nA:", " 503", "\r", "\n", ":", " ", "\t", "\x00", "é", "x"}
	random := rand.New(rand.NewPCG(1, 2))
	valid := 0
	for range 5000 {
		block := "NATS/1.0"
		for range random.IntN(5) {
			block += pieces[random.IntN(len(pieces))]
		}
		checkHeader(t, block)
		checkHeader(t, block+"\r\n\r\n")
		if ValidHeader([]byte(block + "\r\n\r\n")) {
			valid++
		}
	}
	if valid < 500 {
		t.Errorf("only %d blocks were valid", valid)
	}
}

func FuzzValidHeader(f *testing.F) {
	f.Add("NATS/1.0 503 x\r\nA: b\r\n\r\n")
	f.Add("A: b\r\n\r\n")
	f.Fuzz(checkHeader)
}
