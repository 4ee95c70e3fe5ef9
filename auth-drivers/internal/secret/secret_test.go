package secret

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/sdk/auth"
)

func hash(t testing.TB, text string) string {
	t.Helper()
	h, err := bcrypt.GenerateFromPassword([]byte(text), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(h)
}

func TestMatches(t *testing.T) {
	t.Run("spec 03 #13 bcrypt prefixes are recognised", func(t *testing.T) {
		made := hash(t, "S3cr3t-words")
		for _, prefix := range []string{"$2a$", "$2b$", "$2x$", "$2y$"} {
			stored := Of(prefix + made[len(prefix):])
			if !stored.Hashed() || !stored.Matches("S3cr3t-words") || stored.Matches("S3cr3t-word") || stored.Matches("") {
				t.Errorf("%s is not verified as bcrypt", prefix)
			}
			if stored.Matches(prefix + made[len(prefix):]) {
				t.Errorf("%s: the hash itself is a password", prefix)
			}
		}
		for _, plain := range []string{"$2c$" + made[4:], "$1$" + made[4:], "$2a$4$" + made[7:], " " + made, "$2a$", "words"} {
			if stored := Of(plain); stored.Hashed() || !stored.Matches(plain) || stored.Matches("S3cr3t-words") {
				t.Errorf("%q is not plain text", plain)
			}
		}
	})
	t.Run("empty", func(t *testing.T) {
		if stored := (Secret{}); !stored.Matches("") || stored.Matches("x") || !stored.Empty() {
			t.Error("only the empty text matches the empty secret")
		}
	})
	t.Run("lengths", func(t *testing.T) {
		long := strings.Repeat("0123456789", 20)
		for stored := 1; stored < len(long); stored++ {
			for given := range long {
				if Of(long[:stored]).Matches(long[:given]) != (stored == given) {
					t.Errorf("of a secret of %d bytes, %d are taken for it, or not", stored, given)
				}
			}
		}
		if Of("words").Matches("words\x00") || Of("words\x00").Matches("words") || Of("words").Matches("wards") {
			t.Error("another text matches")
		}
	})
	t.Run("broken hash", func(t *testing.T) {
		stored := Of("$2a$04$tooshort")
		if stored.Matches("") || stored.Matches("$2a$04$tooshort") || stored.Cost() != 0 {
			t.Error("a broken hash matches something")
		}
	})
}

func TestProof(t *testing.T) {
	stored, other := Of(hash(t, "words")), Of(hash(t, "words"))
	if Of("words").Proof() != "" || stored.Proof() == "" || stored.Proof() == other.Proof() || strings.Contains(stored.Proof(), "$") {
		t.Errorf("proofs %q and %q", stored.Proof(), other.Proof())
	}
	before := func(proof string) *auth.Attempt { return &auth.Attempt{Before: &auth.Identity{Proof: proof}} }
	for _, test := range []struct {
		secret  Secret
		attempt *auth.Attempt
		want    bool
	}{
		{stored, before(stored.Proof()), true},
		{other, before(stored.Proof()), false},
		{stored, before(""), false},
		{stored, new(auth.Attempt), false},
		{Of("words"), before(""), false},
		{Secret{}, before(""), false},
	} {
		if got := test.secret.Proven(test.attempt); got != test.want {
			t.Errorf("proven %v with %+v", got, test.attempt.Before)
		}
	}
}

func TestCost(t *testing.T) {
	if got := Of(hash(t, "words")).Cost(); got != bcrypt.MinCost {
		t.Errorf("cost %d", got)
	}
	if got := Of("words").Cost(); got != 0 {
		t.Errorf("cost %d of plain text", got)
	}
}

func TestPrintsNothing(t *testing.T) {
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x"} {
		if printed := fmt.Sprintf(verb, Of("hidden-words")); strings.Contains(printed, "hidden") {
			t.Errorf("%s prints %s", verb, printed)
		}
	}
}
