package password

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/testsize"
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

	"Spring bcrypt": "{bcrypt}$2a$04$0EIyT5cMD0DkZdxcBD2A2uob6uLeapVSh.jkKy8.YHmJTmNQf0NTy",
	"Spring scrypt": "{scrypt}$40802$x20DtHllKV1EVa74mwjU20KzI6fdGx3folPZzQq2k6zuwWQzT1ZokM9AegQUryOjHDSPTP" +
		"5nDgOfWKFC1JyLAg==$n03dchHiqLIAkxEr+r/HCw2OgWOLfUxoyzPYOOC+gis=",
	"Spring scrypt 5.8": "{scrypt@SpringSecurity_v5_8}$a0801$BwL10svq86HvK8B/WciWIA==$3tiRBAbRyOqwIwBT3KS1Zxnm6" +
		"UNMTmsupWHsD4sKAxA=",
	"Spring argon2": "{argon2}$argon2id$v=19$m=4096,t=3,p=1$ENQljvjAd/1eqMO4BxCLEw$UUz9NmQ2dcqO3x5xvg+2h8By" +
		"0h3LDZvPYZXNBvnRM10",
	"Spring argon2 5.8": "{argon2@SpringSecurity_v5_8}$argon2id$v=19$m=64,t=2,p=1$5GcVxaknoUW+50i2yXlTPA$6pKCJS" +
		"MjJJ8im6Xl2f1UcuyTzfa1C1EalXDKDIgSZjI",
	"Werkzeug SHA384": "pbkdf2:sha384:10$bkJSP43oNbgC6QKk$79268695cbec58da0fae10e077ccdaf82dd4856a16ebad4adda" +
		"782db9fa7f80ea7a9d18d1b66113e8173fe6364a83805",
	"Django scrypt": "scrypt$16$BGosBuBCLibkb4OEVuRKdq$8$5$lCle3VoxgI49LVAPYjEN4MB5Nge1V/moVooIFwJ6zBOh49CK" +
		"i1KK6bfvtfWTiJDaLtBWrjm3825WYh3i0jySqA==",
	"PHP bcrypt": "$2y$04$Eji2eGvehik14HSA/k99a.rAFceChwXa5B7.M2yBtGitTs3CvM4/u",
	"PHP argon2i": "$argon2i$v=19$m=64,t=4,p=1$UmFNUFJLUElKeW82YmJrZw$pjjTqL3HeYGHUSXe59V6z7sRx3S0ZIAExDZ" +
		"kOdbAGk0",
	"PHP argon2id": "$argon2id$v=19$m=64,t=4,p=1$a1lqMW1JM0ZnaFk5Y09TQg$aFZIqxVSQ3VyQkbcwIM1tfdtOuPSoOZzBm" +
		"QISC6Yeuc",
	"Mosquitto sha512": "$6$/5pSP7e3N2tuwu3M$rjf99Z/YvgPxByHOA9qTz93nsdyfnq0kA1umKlf3VpUXhijdqeUD1WieLq+cvEuIU" +
		"24v7zCfnM1ZQGpRE0G57w==",
	"Mosquitto sha512-pbkdf2": "$7$101$9ZkyNNqO2RRB/wmw$6v2DpEQfzw78SaAA95p98P30cvHeAR5ADILehs35VdGRYdcUfF7HDnaWdqCq9" +
		"dBnjdPQ2R9kdNW4XzNjEyGlPA==",
}

func TestHashesOfOtherLibrariesMatchOnlyTheirPassword(t *testing.T) {
	t.Parallel()
	for name, hash := range hashes {
		for _, given := range []string{secret, "", secret + " ", secret + "\x00", hash} {
			if matches, err := Verify(hash, given); err != nil || matches != (given == secret) {
				t.Errorf("%s with %q: %v, %v", name, given, matches, err)
			}
		}
	}
}

func TestHashesWithTheDefaultCostMatch(t *testing.T) {
	t.Parallel()
	for name, hash := range map[string]string{
		"Spring pbkdf2": "{pbkdf2}86823cdebbc6da70fe0c7a6b6419b5ffd7c7db332b93d9b6a6488bfd2c95234be53ab59585e0b" +
			"919",
		"Spring pbkdf2 5.8": "{pbkdf2@SpringSecurity_v5_8}04c4c39d8cb93ff1ef064b749a6f95bc814fefb5e9d2f809aff7d5c41" +
			"c48e6c312b2e7fc3b7ac71448f525158772e629",
		"Werkzeug default": "scrypt:32768:8:1$tQKHfCjw4qrtNKHF$53635ee1bc750a5969edbe2a38748ca0ed024b73538df91cc9c" +
			"339c5719a28af99046a5c514657895a27fa17babdc3e122c89247395106ec09ffcfcbce14fe0e",
	} {
		if matches, err := Verify(hash, secret); err != nil || !matches {
			t.Errorf("%s: %v, %v", name, matches, err)
		}
	}
}

// It is not parallel, because it sets the memory limit of the process.
func TestHashesStayWithinTheMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(256 << 20))
	const djangoKiB = 100 << 10
	if concurrent := totalUnits / unitsOf(djangoKiB); concurrent != 1 {
		t.Errorf("%d of Django's hashes run at once", concurrent)
	}
	if _, err := Parse("$argon2id$v=19$m=262144,t=1,p=1" + salt + digest); !errors.Is(err, ErrTooCostly) {
		t.Errorf("a hash as large as the limit: %v", err)
	}
	if _, err := Verify("$argon2id$v=19$m=16384,t=1,p=1"+salt+digest, secret); err != nil {
		t.Fatal(err)
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	if testsize.MeasuresMemory() && stats.HeapAlloc >= 16<<20 {
		t.Errorf("the heap still has %d bytes", stats.HeapAlloc)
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
		"{noop}" + secret:                                          ErrUnknown,
		"{pbkdf2}00":                                               ErrUnknown,
		"scrypt$15$salt$8$1" + digest:                              ErrUnknown,
		"scrypt$16$salt$0$1" + digest:                              ErrUnknown,
		"scrypt$524288$salt$8$1" + digest:                          ErrTooCostly,
		"scrypt$65536$salt$8$17" + digest:                          ErrTooCostly,
		"{scrypt}$ff0801" + salt + digest:                          ErrTooCostly,
		"pbkdf2_md5$1$salt" + digest:                               ErrUnknown,
		"$argon2d$v=19$m=32,t=1,p=4" + salt + digest:               ErrUnknown,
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

func TestAHashMayCostExactlyTheLimits(t *testing.T) {
	t.Parallel()
	const digest = "$AAAAAAAAAAAAAAAAAAAAAA"
	for _, text := range []string{
		"scrypt$262144$salt$8$1" + digest, "scrypt$262144$salt$8$4" + digest, "scrypt$2097152$salt$1$1" + digest,
		"$argon2id$v=19$m=262144,t=4,p=1$c2FsdHNhbHQ" + digest,
	} {
		if hash, err := parseForm(text); err != nil || hash.memoryKiB != maxMemoryKiB {
			t.Errorf("%s: %d KiB, %v", text, hash.memoryKiB, err)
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
		name := rapid.SampledFrom([]string{
			"argon2-cffi", "bcrypt", "Django", "passlib SHA512", "Werkzeug", "Django scrypt", "Spring scrypt",
			"Mosquitto sha512", "Mosquitto sha512-pbkdf2",
		})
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

// Python's hashlib has computed these digests.
func TestMosquittoGoAuthHashesMatchWithEitherSaltEncoding(t *testing.T) {
	t.Parallel()
	for _, hash := range []string{
		"PBKDF2$sha512$1000$qawMQ7csehE6PjYhFfl/cw==$" +
			"CjXPHscZSJgRnXeD0nBtQHfmwtFAayFvknQWdUqRtOdQvEZHzEHkg+QbCJScHnV7nzrAuqkZPL2RXLq6pB04AQ==",
		"PBKDF2$sha256$1000$saltsalt$" +
			"1RWAS5YYkIY9nckTZesthMF5e49TOFXt8bOwrxWRD7s=",
		"PBKDF2$sha512$1000$no-base64!$" +
			"7TKVFhAWg5dFKAoBTpJuCwTt9UoqUToIfFv7lp27HzMGCV8B6yspjsCqz/UaupRhCctneYyJpSxjYmcPr9ukmg==",
	} {
		for given, want := range map[string]bool{"s3cret": true, "other": false} {
			if got, err := Verify(hash, given); got != want || err != nil {
				t.Errorf("%s with %s: got %v, %v", hash, given, got, err)
			}
		}
	}
}

// HMAC hashes a key that is longer than its block, so a NUL at the end of such a password counts like any other byte.
func TestLongPasswordMayEndWithNUL(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", sha256.BlockSize) + "\x00"
	key, err := pbkdf2.Key(sha256.New, long, []byte("salt"), 1, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	if matches, err := Verify(fmt.Sprintf("pbkdf2:sha256:1$salt$%x", key), long); err != nil || !matches {
		t.Error(matches, err)
	}
}
