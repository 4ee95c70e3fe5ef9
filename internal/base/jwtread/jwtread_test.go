package jwtread

import (
	"math/rand/v2"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// issued returns a user's JWT, and the public key of its issuer.
func issued(tb testing.TB, of nkeys.Alg) (token, issuer string) {
	account, _ := nkeys.CreatePairWithAlg(nkeys.PrefixByteAccount, of)
	user, _ := nkeys.CreateUser()
	subject, _ := user.PublicKey()
	issuer, _ = account.PublicKey()
	token, err := jwt.NewUserClaims(subject).Encode(account)
	if err != nil {
		tb.Fatal(err)
	}
	return token, issuer
}

// isAccepted reports whether either way of reading takes a JWT for one of the issuer.
func isAccepted(token, issuer string) (withKey, verifiedLater bool) {
	user, err := User(token, KeysOf(issuer))
	withKey = err == nil && user.Issuer == ID(issuer)
	user, err = User(token, nil)
	return withKey, err == nil && user.Issuer == ID(issuer) && Verify(token, issuer) == nil
}

func TestNoChangedJWTPassesForItsIssuers(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, of := range nkeys.SignatureAlgorithms() {
		token, issuer := issued(t, of)
		if withKey, later := isAccepted(token, issuer); !withKey || !later {
			t.Errorf("a JWT of %v is refused", of)
		}
		for range 100 {
			changed := []byte(token)
			changed[random.IntN(len(changed)-1)] ^= 1 << random.IntN(7) // the last character has unused bits
			if withKey, later := isAccepted(string(changed), issuer); withKey || later {
				t.Fatalf("%s passes for %s", changed, token)
			}
		}
	}
}

func FuzzUser(f *testing.F) {
	token, issuer := issued(f, nkeys.AlgMLDSA44)
	f.Add(token)
	f.Fuzz(func(t *testing.T, text string) {
		if withKey, later := isAccepted(text, issuer); (withKey || later) && text != token {
			t.Errorf("%q passes", text)
		}
	})
}
