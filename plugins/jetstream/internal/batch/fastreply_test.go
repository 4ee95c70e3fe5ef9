package batch

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

// checkFastReply checks that an accepted reply subject is consistent and means the same when written again.
func checkFastReply(t *testing.T, tokens string) (accepted bool) {
	r, err := parseFastReply([]byte(tokens + fastSuffix))
	if err != nil {
		return false
	}
	mode := map[bool]string{true: "ok", false: "fail"}[r.allowGaps]
	again, err := parseFastReply(fmt.Appendf(nil, "inbox.%s.%d.%s.%d.%d.$FI", r.id, r.ackEvery, mode, r.seq, r.op))
	if err != nil || !reflect.DeepEqual(again, r) || r.seq == 0 || r.ackEvery == 0 || r.op == opStart && r.seq != 1 {
		t.Fatalf("%q is parsed as %+v, and that as %+v, %v", tokens, r, again, err)
	}
	return true
}

func TestRandomFastRepliesRoundTrip(t *testing.T) {
	t.Parallel()
	random, accepted := rand.New(rand.NewPCG(1, 2)), 0
	pieces := []string{"", "0", "1", "2", "4", "5", "-1", "ok", "fail", "99999999999999999999"}
	for range 20_000 {
		tokens := make([]string, 4+random.IntN(4))
		for i := range tokens {
			tokens[i] = pieces[random.IntN(len(pieces))]
		}
		if checkFastReply(t, strings.Join(tokens, ".")) {
			accepted++
		}
	}
	if accepted < 100 {
		t.Errorf("only %d subjects were accepted", accepted)
	}
}

func FuzzFastReply(f *testing.F) {
	f.Add("inbox.id.10.ok.1.0")
	f.Fuzz(func(t *testing.T, tokens string) { checkFastReply(t, tokens) })
}
