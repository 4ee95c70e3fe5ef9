package leaf

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"
)

func TestCredentialsAreFoundHoweverTheFileIsSaved(t *testing.T) {
	t.Parallel()
	key, _ := nkeys.CreateUser()
	seed, _ := key.Seed()
	want, _ := key.PublicKey()
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	for range 100 {
		text, ending := pick("", "\ufeff"), pick("\n", "\r\n", " \n")
		for _, line := range []string{"eyJa.b.c", string(seed)} {
			text += pick("", "-----BEGIN-----"+ending, "SUch a comment"+ending, ending) + pick("", "  ") + line + ending
		}
		c, err := parseCredentials([]byte(text))
		if err != nil || c.jwt != "eyJa.b.c" || c.key == nil {
			t.Fatalf("%q gave %+v, %v", text, c, err)
		}
		if got, _ := c.key.PublicKey(); got != want {
			t.Fatalf("%q gave the key %s", text, got)
		}
	}
}

func TestVersionsCompareByNumber(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(3, 4))
	text := func(n int) string { return fmt.Sprintf("%d.%d.%d-beta.1", n/400, n/20%20, n%20) }
	for range 1000 {
		if a, b := r.IntN(1200), r.IntN(1200); versionBelow("v"+text(a), text(b)) != (a < b) {
			t.Fatalf("%s and %s compare wrongly", text(a), text(b))
		}
	}
}

func FuzzCredentialsAndVersions(f *testing.F) {
	f.Add("eyJa.b.c\r\nSUAAAA\n")
	f.Add("v2.10.1-rc")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parseCredentials([]byte(text)); err == nil && (c.jwt == "" || strings.ContainsAny(c.jwt, " \n")) {
			t.Errorf("accepted the JWT %q", c.jwt)
		}
		if versionBelow(text, text) {
			t.Errorf("%q is below itself", text)
		}
	})
}
