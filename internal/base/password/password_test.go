package password

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

const (
	secret = "pässword 1"
	salt   = "$2hseG+U9jZ7BC+SctWN9TA"
	digest = "$R1pQKwmxvOKMtrxHlW2yAj1vacT5f+/AeMyYEgS66P8"
)

// hashes are of secret. The named libraries have made them, except for the PHC forms, which are rearranged.
var hashes = map[string]string{
	"bcrypt":      "$2b$04$8Q95LRhlvvemtVfZ3pr6HezzP2L88QeqPKMH6vAuYGV7Yk78NwPJe",
	"argon2-cffi": "$argon2id$v=19$m=32,t=1,p=4" + salt + digest,
	"PHC Argon2":  "$argon2id$v=19$m=32,p=4,t=1" + salt + digest,
	"PHC PBKDF2":  "$pbkdf2-sha256$i=10,l=32$++++++++++++++++$ZrXJOti6iLH6CsXs6LCgRddRCwov6YN5P4YnWP/j4co",

	"Django":      "pbkdf2_sha256$10$jlIOYCgmmFnfDwvFrnRepy$1d/AqvWn2tHrsaQbK5OFfZ9TuNVqkJoFEoPaZkobv5g=",
	"Django SHA1": "pbkdf2_sha1$10$rg5Bb8PkK34xHFrAWFHhJv$Hs6tlxQuInSAS3qRuYD73LfrqKk=",
	"Django Argon2": "argon2$argon2id$v=19$m=64,t=2,p=8$RkxpMFFwUDJEeVplZmR1aktkcENkUA" +
		"$7jRG/9flp4XLO36VRJh0S5lH6y4+37hSsuRYzaUtumA",
	"Django bcrypt":        "bcrypt$$2b$04$0QrgZIqqU623gI6Vzy8DA.hGO5gTDxrfRD.VLjTcYXpboqLF0G.4.",
	"Django bcrypt SHA256": "bcrypt_sha256$$2b$04$cEO62LDj854v89qyx5ngv.Fa.dNA4cIUE3UNJjdKVR5J8GxsrAUEa",

	"passlib SHA1":   "$pbkdf2$10$................$tJjdq8Y3.42WCvTkA4A2rm5XrE8",
	"passlib SHA256": "$pbkdf2-sha256$10$................$ZrXJOti6iLH6CsXs6LCgRddRCwov6YN5P4YnWP/j4co",
	"passlib SHA512": "$pbkdf2-sha512$10$................" +
		"$ypNSiRJRLUmcasEJ0rMXsd2.FwqrjTq4qSIMa5G3OuivkT.w6bYG1c2wZNewPGruxVFWtLwXd4T95F6jZ7kZ/w",
	"Werkzeug": "pbkdf2:sha256:10$1oFJe6XQH8eUXDa1$86b9879f0775e651e4c3fe8c510f6045433f82fd722fe1891a9f5b0df43e1b6a",
}

func TestHashesOfOtherLibrariesMatchOnlyTheirPassword(t *testing.T) {
	t.Parallel()
	for name, hash := range hashes {
		for _, given := range []string{secret, "", secret + " ", hash} {
			if matches, err := Verify(hash, given); err != nil || matches != (given == secret) {
				t.Errorf("%s with %q: %v, %v", name, given, matches, err)
			}
		}
	}
}

func TestUnknownAndCostlyHashesAreErrors(t *testing.T) {
	t.Parallel()
	for hash, want := range map[string]error{
		"":                      ErrUnknown,
		secret:                  ErrUnknown,
		"!unusable":             ErrUnknown,
		hashes["bcrypt"][:59]:   ErrUnknown,
		hashes["Django"][:48]:   ErrUnknown,
		"pbkdf2_sha256$1$salt$": ErrUnknown,

		"pbkdf2_sha256$0$salt" + digest:                            ErrUnknown,
		"pbkdf2_md5$1$salt" + digest:                               ErrUnknown,
		"$argon2i$v=19$m=32,t=1,p=4" + salt + digest:               ErrUnknown,
		"$argon2id$v=19$m=32,m=32,p=4" + salt + digest:             ErrUnknown,
		"$argon2id$v=19$m=32,t=1,p=0" + salt + digest:              ErrUnknown,
		strings.Replace(hashes["bcrypt"], "$04$", "$16$", 1):       ErrTooCostly,
		"pbkdf2_sha256$5000001$salt" + digest:                      ErrTooCostly,
		"pbkdf2_sha1$2500001$salt" + digest:                        ErrTooCostly, // two blocks
		"pbkdf2_sha256$18446744073709551617$salt" + digest:         ErrTooCostly,
		"$argon2id$v=19$m=262145,t=1,p=1" + salt + digest:          ErrTooCostly,
		"$argon2id$v=19$m=262144,t=5,p=1" + salt + digest:          ErrTooCostly,
		"$argon2id$v=19$m=4294967328,t=1,p=1" + salt + digest:      ErrTooCostly,
		"$argon2id$v=19$m=4096,t=1,p=257" + salt + digest:          ErrTooCostly,
		"$argon2id$v=19$m=32,t=99999999999999,p=1" + salt + digest: ErrTooCostly,
	} {
		if matches, err := Verify(hash, secret); matches || !errors.Is(err, want) {
			t.Errorf("%q: %v, %v; want %v", hash, matches, err, want)
		}
	}
}

// It is not parallel, because it takes all memory of the process's verifications.
func TestVerificationsWaitForMemory(t *testing.T) {
	release, err := reserve(t.Context(), maxMemoryKiB)
	if err != nil {
		t.Fatal(err)
	}
	hash, err := Parse(hashes["argon2-cffi"])
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if matches, err := hash.Verify(ctx, secret); matches || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without memory: %v, %v", matches, err)
	}
	release()
	if matches, err := hash.Verify(t.Context(), secret); !matches || len(memoryUnits)+len(processors) > 0 {
		t.Errorf("with memory: %v, %v, and %d units are left", matches, err, len(memoryUnits))
	}
}

func checkParse(t rapid.TB, text string) {
	hash, err := Parse(text)
	if err != nil && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrTooCostly) || hash.memoryKiB > maxMemoryKiB {
		t.Errorf("%q: %d KiB, %v", text, hash.memoryKiB, err)
	}
}

func TestNoTruncatedHashMatchesAnotherPassword(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		name := rapid.SampledFrom([]string{"argon2-cffi", "bcrypt", "Django", "passlib SHA512", "Werkzeug"})
		hash := hashes[name.Draw(t, "name")]
		hash = hash[:rapid.IntRange(0, len(hash)).Draw(t, "length")]
		checkParse(t, hash)
		if matches, _ := Verify(hash, rapid.StringN(0, 4, -1).Draw(t, "password")); matches {
			t.Errorf("%q matches", hash)
		}
	})
}

func FuzzParse(f *testing.F) {
	for _, hash := range hashes {
		f.Add(hash)
	}
	f.Fuzz(func(t *testing.T, text string) { checkParse(t, text) })
}
