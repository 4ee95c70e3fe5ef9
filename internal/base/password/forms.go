package password

import (
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

const (
	maxBcryptCost = 15
	// maxArgon2Work limits the memory in KiB times the passes over it.
	maxArgon2Work  = 1 << 20
	maxArgon2Lanes = 32
	// Each pass starts goroutines, however little memory it covers.
	maxArgon2Passes = 256
	// maxPBKDF2Work limits the iterations times the blocks of the digest.
	maxPBKDF2Work = 5_000_000
)

// lazyPattern compiles a pattern at its first use. Those of this file take 80 KB, which most servers never need.
func lazyPattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	bcryptForm = lazyPattern(`^(bcrypt\$|bcrypt_sha256\$)?(\$2[aby]\$\d\d\$[./A-Za-z0-9]{53})$`)
	argon2Form = lazyPattern(`^\$argon2id?\$v=19\$([mtp]=\d+,[mtp]=\d+,[mtp]=\d+)\$([^$]+)\$([^$]+)$`)
)

func parseBcrypt(text string) (Hash, error) {
	parts := bcryptForm().FindStringSubmatch(text)
	if parts == nil {
		return Hash{}, ErrUnknown
	}
	stored := []byte(parts[2])
	cost, err := bcrypt.Cost(stored)
	if err != nil {
		return Hash{}, ErrUnknown
	}
	if cost > maxBcryptCost {
		return Hash{}, fmt.Errorf("%w: the limit of bcrypt is cost %d", ErrTooCostly, maxBcryptCost)
	}
	return Hash{matches: func(password string) bool {
		if parts[1] == "bcrypt_sha256$" {
			digest := sha256.Sum256([]byte(password))
			password = hex.EncodeToString(digest[:])
		}
		return bcrypt.CompareHashAndPassword(stored, []byte(password)) == nil
	}}, nil
}

func parseArgon2(text string) (Hash, error) {
	parts := argon2Form().FindStringSubmatch(text)
	if parts == nil {
		return Hash{}, ErrUnknown
	}
	parameters := map[byte]uint64{} // libraries write them in different orders
	for parameter := range strings.SplitSeq(parts[1], ",") {
		parameters[parameter[0]] = count(parameter[2:])
	}
	memory, passes := parameters['m'], parameters['t']
	lanes := parameters['p']
	salt, digest := fromBase64(parts[2]), fromBase64(parts[3])
	switch {
	case passes == 0, lanes == 0, memory < 8*lanes, !complete(salt, digest):
		return Hash{}, ErrUnknown
	case memory > maxMemoryKiB, passes > maxArgon2Passes, memory*passes > maxArgon2Work, lanes > maxArgon2Lanes:
		return Hash{}, fmt.Errorf("%w: the limits of Argon2 are m=%d, t=%d, p=%d, and %d for m times t",
			ErrTooCostly, maxMemoryKiB, maxArgon2Passes, maxArgon2Lanes, maxArgon2Work)
	}
	derive := argon2.IDKey
	if strings.HasPrefix(text, "$argon2i$") {
		derive = argon2.Key
	}
	return Hash{memoryKiB: int(memory), matches: func(password string) bool {
		got := derive([]byte(password), salt, uint32(passes), uint32(memory), uint8(lanes), uint32(len(digest)))
		return subtle.ConstantTimeCompare(got, digest) == 1
	}}, nil
}

// pbkdf2Forms capture the hash function, the iterations, the salt and the digest.
var pbkdf2Forms = []struct {
	form         func() *regexp.Regexp
	salt, digest func(string) []byte
}{
	// PHC and passlib
	{lazyPattern(`^\$pbkdf2(?:-(\w+))?\$(?:i=)?(\d+)(?:,l=\d+)?\$([^$]+)\$([^$]+)$`), fromBase64, fromBase64},
	// Django
	{lazyPattern(`^pbkdf2_(\w+)\$(\d+)\$([^$]+)\$([^$]+)$`), fromText, fromBase64},
	// Werkzeug
	{lazyPattern(`^pbkdf2:(\w+):(\d+)\$([^$]+)\$([^$]+)$`), fromText, fromHex},
}

var pbkdf2Functions = map[string]func() hash.Hash{
	"": sha1.New, "sha1": sha1.New,
	"sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New,
}

func parsePBKDF2(text string) (Hash, error) {
	for _, f := range pbkdf2Forms {
		if parts := f.form().FindStringSubmatch(text); parts != nil {
			return newPBKDF2(pbkdf2Functions[parts[1]], count(parts[2]), f.salt(parts[3]), f.digest(parts[4]))
		}
	}
	return Hash{}, ErrUnknown
}

func newPBKDF2(function func() hash.Hash, iterations uint64, salt, digest []byte) (Hash, error) {
	if function == nil || iterations == 0 || !complete(salt, digest) {
		return Hash{}, ErrUnknown
	}
	size := function().Size()
	if blocks := (len(digest) + size - 1) / size; iterations*uint64(blocks) > maxPBKDF2Work {
		return Hash{}, fmt.Errorf("%w: the limit of PBKDF2 is %d iterations", ErrTooCostly, maxPBKDF2Work/blocks)
	}
	blockSize := function().BlockSize()
	return Hash{matches: func(password string) bool {
		got, err := pbkdf2.Key(function, password, salt, int(iterations), len(digest))
		return err == nil && subtle.ConstantTimeCompare(got, digest) == 1 && !endsWithPadding(password, blockSize)
	}}, nil
}

// endsWithPadding reports whether HMAC takes a password for a shorter one. It pads a key with NUL bytes, unless the key
// is longer than a block of the hash function.
func endsWithPadding(password string, blockSize int) bool {
	return len(password) <= blockSize && strings.HasSuffix(password, "\x00")
}

var springForm = lazyPattern(`^\{(\w+)(?:@SpringSecurity_v5_8)?\}(.+)$`)

// parseSpring reads a hash after the ID of its encoder in Spring Security.
func parseSpring(text string) (Hash, error) {
	parts := springForm().FindStringSubmatch(text)
	if parts == nil {
		return Hash{}, ErrUnknown
	}
	switch parts[1] {
	case "bcrypt":
		return parseBcrypt(parts[2])
	case "argon2":
		return parseArgon2(parts[2])
	case "scrypt":
		return parseScrypt(parts[2])
	case "pbkdf2":
		return parseSpringPBKDF2(fromHex(parts[2]))
	}
	return Hash{}, ErrUnknown
}

// parseSpringPBKDF2 reads a salt and a digest. The parameters are not stored, but the length of the salt tells the
// defaults of version 5.5 from those of 5.8.
func parseSpringPBKDF2(stored []byte) (Hash, error) {
	const digestLength = 32
	switch saltLength := len(stored) - digestLength; saltLength {
	case 8:
		return newPBKDF2(sha1.New, 185_000, stored[:saltLength], stored[saltLength:])
	case 16:
		return newPBKDF2(sha256.New, 310_000, stored[:saltLength], stored[saltLength:])
	}
	return Hash{}, ErrUnknown
}

// mosquittoForm ends with padding, which the different hashes $6$ and $7$ of crypt lack.
var mosquittoForm = lazyPattern(`^\$(?:6|7\$(\d+))\$([^$]+)\$([^$]+==)$`)

func parseMosquitto(text string) (Hash, error) {
	parts := mosquittoForm().FindStringSubmatch(text)
	if parts == nil {
		return Hash{}, ErrUnknown
	}
	salt, digest := fromBase64(parts[2]), fromBase64(parts[3])
	switch iterations := parts[1]; {
	case !complete(salt, digest):
		return Hash{}, ErrUnknown
	case iterations != "":
		return newPBKDF2(sha512.New, count(iterations), salt, digest)
	}
	return Hash{matches: func(password string) bool {
		got := sha512.Sum512(append([]byte(password), salt...))
		return subtle.ConstantTimeCompare(got[:], digest) == 1
	}}, nil
}

var mosquittoGoAuthForm = lazyPattern(`^PBKDF2\$(sha256|sha512)\$(\d+)\$([^$]+)\$([^$]+)$`)

// parseMosquittoGoAuth reads a hash of mosquitto-go-auth. A setting of that plugin says whether the salt is in base64
// or plain text. The hash does not tell, so both are tried.
func parseMosquittoGoAuth(text string) (Hash, error) {
	parts := mosquittoGoAuthForm().FindStringSubmatch(text)
	if parts == nil {
		return Hash{}, ErrUnknown
	}
	withSalt := func(salt []byte) (Hash, error) {
		return newPBKDF2(pbkdf2Functions[parts[1]], count(parts[2]), salt, fromBase64(parts[4]))
	}
	plain, err := withSalt(fromText(parts[3]))
	if err != nil {
		return Hash{}, err
	}
	decoded, err := withSalt(fromBase64(parts[3]))
	if err != nil { // the salt is not base64
		return plain, nil
	}
	return Hash{matches: func(given string) bool { return decoded.matches(given) || plain.matches(given) }}, nil
}

func complete(salt, digest []byte) bool {
	return len(salt) > 0 && len(digest) >= minDigestLength && len(digest) <= maxDigestLength
}

// count reads decimal digits. What does not fit 32 bits becomes their maximum, which is above every limit.
func count(digits string) uint64 {
	n, _ := strconv.ParseUint(digits, 10, 32)
	return n
}

func fromText(text string) []byte { return []byte(text) }

// fromBase64 decodes with or without padding, and with passlib's "." for "+". It returns nil for other text.
func fromBase64(text string) []byte {
	decoded, err := base64.RawStdEncoding.DecodeString(strings.ReplaceAll(strings.TrimRight(text, "="), ".", "+"))
	if err != nil {
		return nil
	}
	return decoded
}

// fromHex returns nil for text that is not hexadecimal.
func fromHex(text string) []byte {
	decoded, err := hex.DecodeString(text)
	if err != nil {
		return nil
	}
	return decoded
}
