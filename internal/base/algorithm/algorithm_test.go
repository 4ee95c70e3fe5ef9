package algorithm

import (
	"encoding/base32"
	"math/rand/v2"
	"testing"
)

func TestOnlyPostQuantumKeysAreRefused(t *testing.T) {
	t.Parallel()
	random := rand.NewChaCha8([32]byte{1})
	for i := range 1000 {
		raw := make([]byte, 35)
		_, _ = random.Read(raw)
		raw[0] = (keyRoles[i%len(keyRoles)] - 'A') << 3
		classical := base32.StdEncoding.EncodeToString(raw)
		quantum := classical[:1] + "PQ3" + classical
		for _, seed := range []string{"", "S"} {
			if CheckKey(seed+classical) != nil || CheckKey(seed+quantum) == nil {
				t.Fatalf("wrong about %s or %s", seed+classical, seed+quantum)
			}
		}
	}
}

func FuzzCheck(f *testing.F) {
	f.Add("eyJhbGciOiJlZDI1NTE5LW5rZXkifQ.e30.x")
	f.Fuzz(func(t *testing.T, text string) {
		isKey := CheckKey(text) != nil
		if (Allowed{Current}).Check(text) == nil && isKey {
			t.Errorf("%q is both a JWT and a key", text)
		}
	})
}
