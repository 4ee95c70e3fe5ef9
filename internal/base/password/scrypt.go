package password

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"math/bits"
	"strconv"

	"golang.org/x/crypto/scrypt"
)

const (
	// maxScryptWork limits N times r times p. It stands for 1 GiB over all passes.
	maxScryptWork = 1 << 23
	// maxScryptFactor limits r and p.
	maxScryptFactor    = 255
	scryptBlocksPerKiB = 8
)

var (
	werkzeugScrypt = lazyPattern(`^scrypt:(\d+):(\d+):(\d+)\$([^$]+)\$([^$]+)$`)
	djangoScrypt   = lazyPattern(`^scrypt\$(\d+)\$([^$]+)\$(\d+)\$(\d+)\$([^$]+)$`)
	springScrypt   = lazyPattern(`^\$([0-9a-f]{5,6})\$([^$]+)\$([^$]+)$`)
)

func parseScrypt(text string) (Hash, error) {
	if parts := werkzeugScrypt().FindStringSubmatch(text); parts != nil {
		return newScrypt(count(parts[1]), count(parts[2]), count(parts[3]), fromText(parts[4]), fromHex(parts[5]))
	}
	if parts := djangoScrypt().FindStringSubmatch(text); parts != nil {
		return newScrypt(count(parts[1]), count(parts[3]), count(parts[4]), fromText(parts[2]), fromBase64(parts[5]))
	}
	if parts := springScrypt().FindStringSubmatch(text); parts != nil {
		packed, _ := strconv.ParseUint(parts[1], 16, 32) // a byte each for the logarithm of N, for r and for p
		n := uint64(1) << min(packed>>16, 32)
		return newScrypt(n, packed>>8&0xff, packed&0xff, fromBase64(parts[2]), fromBase64(parts[3]))
	}
	return Hash{}, ErrUnknown
}

func newScrypt(n, r, p uint64, salt, digest []byte) (Hash, error) {
	// This is the memory cost as scrypt defines it. The p further blocks take less than 8 MiB.
	memoryKiB := n * r / scryptBlocksPerKiB
	switch {
	case r > maxScryptFactor, p > maxScryptFactor, memoryKiB > maxMemoryKiB, n*r*p > maxScryptWork:
		return Hash{}, fmt.Errorf("%w: the limits of scrypt are %d MiB, %d for r and p, and %d for N times r times p",
			ErrTooCostly, maxMemoryKiB>>10, maxScryptFactor, maxScryptWork)
	case n < 2, bits.OnesCount64(n) != 1, r == 0, p == 0, !complete(salt, digest):
		return Hash{}, ErrUnknown
	}
	return Hash{memoryKiB: int(memoryKiB), matches: func(password string) bool {
		got, err := scrypt.Key([]byte(password), salt, int(n), int(r), int(p), len(digest))
		isEqual := err == nil && subtle.ConstantTimeCompare(got, digest) == 1
		return isEqual && !endsWithPadding(password, sha256.BlockSize)
	}}, nil
}
