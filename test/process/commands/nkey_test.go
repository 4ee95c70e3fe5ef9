//go:build integration

package commands

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestKeysOfEachType(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for kind, letter := range map[string]string{
		"user": "U", "account": "A", "server": "N", "cluster": "C", "operator": "O", "curve": "X", "x25519": "X",
	} {
		for _, c := range []command{{args: []string{"nkey", "-gen", kind, "-pubout"}}, {name: "nk", args: []string{"--gen", kind, "--pubout"}}} {
			lines := strings.Fields(c.run(t).expect(t, succeeds).stdout)
			if len(lines) != 2 || !strings.HasPrefix(lines[0], "S"+letter) || !strings.HasPrefix(lines[1], letter) || len(lines[1]) != 56 {
				t.Fatalf("%s: got %q", kind, lines)
			}
			seed := file(t, "seed.nk", "-- a comment --\n"+lines[0]+"\n")
			derived := run(t, "nkey", "-inkey", seed, "-pubout").expect(t, succeeds).stdout
			if derived != lines[1]+"\n" {
				t.Errorf("%s: derived %q, made %q", kind, derived, lines[1])
			}
		}
	}
}

func TestSignature(t *testing.T) {
	t.Parallel()
	pair, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	secret, _ := pair.Seed()
	name, _ := pair.PublicKey()
	seed, public := file(t, "seed", string(secret)), file(t, "public", name)
	text := file(t, "text", "what is signed")

	signed := run(t, "nkey", "-sign", text, "-inkey", seed).expect(t, succeeds).stdout
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimSpace(signed))
	if err != nil || pair.Verify([]byte("what is signed"), raw) != nil {
		t.Fatalf("signature %q: %v", signed, err)
	}
	signature := file(t, "signature", signed)
	for _, key := range [][]string{{"-inkey", seed}, {"-pubin", public}} {
		args := append([]string{"nkey", "-verify", text, "-sigfile", signature}, key...)
		run(t, args...).expect(t, succeeds, "Verified OK")
	}
	other := file(t, "other", "what was not signed")
	r := run(t, "nkey", "-verify", other, "-sigfile", signature, "-pubin", public).expect(t, fails)
	if r.stdout != "" {
		t.Errorf("printed %q", r.stdout)
	}
	command{args: []string{"nkey", "-verify", "-", "-sigfile", signature, "-pubin", public}, stdin: "what is signed"}.run(t).expect(t, succeeds)
	run(t, "nkey", "-sign", text, "-inkey", public).expect(t, fails)
	run(t, "nkey", "-sign", text, "-inkey", text).expect(t, fails, "no key found")
	run(t, "nkey", "-sign", filepath.Join(t.TempDir(), "gone"), "-inkey", seed).expect(t, fails, "gone")
}

func TestKeyWithLetters(t *testing.T) {
	t.Parallel()
	r := run(t, "nkey", "-gen", "user", "-pre", "a").expect(t, succeeds)
	if !regexp.MustCompile(`^SU[A-Z2-7]{56}\nUA[A-Z2-7]{54}\n$`).MatchString(r.stdout) {
		t.Errorf("got %q", r.stdout)
	}
	run(t, "nkey", "-gen", "user", "-pre", "no1").expect(t, fails, "cannot contain")
	run(t, "nkey", "-gen", "user", "-pre", "abcdefgh", "-maxpre", "3").expect(t, fails, "none of 3 keys")
}

func TestKeyFromEntropy(t *testing.T) {
	t.Parallel()
	source := file(t, "entropy", strings.Repeat("0123456789abcdef", 4))
	a, b := run(t, "nkey", "-gen", "user", "-e", source), run(t, "nkey", "-gen", "user", "-e", source)
	if a.expect(t, succeeds).stdout != b.stdout || a.stdout == "" {
		t.Errorf("the same entropy gave %q and %q", a.stdout, b.stdout)
	}
	if err := os.WriteFile(source, []byte("short"), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, "nkey", "-gen", "user", "-e", source).expect(t, fails)
}
