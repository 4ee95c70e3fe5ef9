package format

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

func TestTokensAndLeasesSurviveEncoding(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	word := func() string { return fmt.Sprintf("%012x", random.Uint64()>>16) }
	for range 200 {
		token := Token{word(), word(), Grace{random.Int64(), random.Uint64()}}
		if text := token.String(); ParseToken(text) != token || len(text) > MaxToken {
			t.Fatalf("%+v became %q", token, text)
		}
		leases := Leases{}
		for range random.IntN(4) {
			leases["a/"+word()+"/"] = 1 + random.Int64N(100)
		}
		text := leases.Encode()
		maps.DeleteFunc(leases, func(_ string, end int64) bool { return end <= 50 })
		if got := ParseLeases(text, 50); !maps.Equal(got, leases) {
			t.Fatalf("%q became %v", text, got)
		}
	}
}

func FuzzOwnership(f *testing.F) {
	f.Add("NONCE mount 6b000000 2a")
	f.Add("a/b/ 1800000000\r\nc/ 17\n")
	f.Fuzz(func(t *testing.T, text string) {
		if token := ParseToken(text); token.Mount != "" && ParseToken(token.String()) != token {
			t.Errorf("the token %+v changes", token)
		}
		if leases := ParseLeases([]byte(text), 0); !maps.Equal(ParseLeases(leases.Encode(), 0), leases) {
			t.Errorf("the leases %v change", leases)
		}
	})
}
