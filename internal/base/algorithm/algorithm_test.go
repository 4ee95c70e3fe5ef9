package algorithm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

func TestListsAllowWhatTheLibraryAllows(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, of := range nkeys.SignatureAlgorithms() {
		pair, _ := nkeys.CreatePairWithAlg(nkeys.PrefixByteOperator, of)
		public, _ := pair.PublicKey()
		token, err := jwt.NewOperatorClaims(public).Encode(pair)
		if err != nil {
			t.Fatal(err)
		}
		for range 50 {
			names := jwt.AllowedAlgorithms()
			random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			list := Allowed(names[:1+random.IntN(len(names))])
			_, err := jwt.DecodeWithOptions(token, jwt.WithAllowedAlgorithms(list.Effective()...))
			got := []bool{list.Check(token) == nil, list.CheckKey(public) == nil}
			if list.Validate() != nil || slices.Contains(got, err != nil) {
				t.Fatalf("%v allows a JWT and a key of %v: %v; the library says %v", list, of, got, err)
			}
		}
	}
}

func FuzzCheck(f *testing.F) {
	f.Add("eyJhbGciOiJlZDI1NTE5LW5rZXkifQ.e30.x")
	f.Fuzz(func(t *testing.T, text string) {
		if (Allowed{Legacy}).Check(text) == nil && (Allowed{"ML-DSA-44"}).Check(text) == nil {
			t.Errorf("%q has two algorithms", text)
		}
	})
}
