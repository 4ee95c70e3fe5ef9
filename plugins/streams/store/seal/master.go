package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"
)

// Cipher is an encryption algorithm for records and documents.
type Cipher uint8

// The ciphers. Each sealed value names its cipher, so a store may hold both.
const (
	AES    Cipher = 1 // AES-256-GCM
	ChaCha Cipher = 2 // ChaCha20-Poly1305
)

// ParseCipher parses a cipher's name in the configuration: "aes", "chachapoly" or "chacha".
func ParseCipher(name string) (Cipher, error) {
	switch name {
	case "aes":
		return AES, nil
	case "chachapoly", "chacha":
		return ChaCha, nil
	default:
		return 0, fmt.Errorf("unknown cipher %q: aes or chachapoly", name)
	}
}

// aead returns the cipher's AEAD for a 32-byte key.
func (c Cipher) aead(key []byte) (cipher.AEAD, error) {
	switch c {
	case AES:
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return cipher.NewGCM(block)
	case ChaCha:
		return chacha20poly1305.New(key)
	default:
		return nil, fmt.Errorf("cipher %d is unknown", c)
	}
}

// Errors of decryption.
var (
	// ErrKey means that none of the configured keys decrypts the store's envelope.
	ErrKey = errors.New("the store is sealed with another key")
	// ErrForged means that stored data was altered, or was not sealed by this store.
	ErrForged = errors.New("decryption failed: the sealed data was altered")
)

// Master is the configured key.
type Master struct {
	Key      []byte   // any length
	Previous [][]byte // earlier keys: needed until the store has been opened once with Key
	Cipher   Cipher   // for new data
}

const (
	secretSize      = 32
	envelopeVersion = 1
)

// envelope is the decrypted envelope: a version byte, then one secret per generation, oldest first.
type envelope []byte

func (e envelope) generations() int { return (len(e) - 1) / secretSize }

func (e envelope) valid() bool {
	return len(e) > secretSize && (len(e)-1)%secretSize == 0 && e[0] == envelopeVersion && e.generations() <= 0xffff
}

// withNewSecret returns a copy of the envelope with one more generation.
func (e envelope) withNewSecret() envelope {
	secret := make([]byte, secretSize)
	rand.Read(secret) // never fails
	return append(e[:len(e):len(e)], secret...)
}

// Open decrypts a store's envelope and returns its Sealer. A nil envelope starts a new store. If Open also returns an
// envelope, the caller must store it before sealing anything.
func (m *Master) Open(sealed []byte) (*Sealer, []byte, error) {
	if sealed == nil {
		fresh := envelope{envelopeVersion}.withNewSecret()
		rewritten, err := m.wrap(fresh)
		return newSealer(fresh, m.Cipher), rewritten, err
	}
	plain, err := unwrap(m.Key, sealed)
	if err == nil {
		return newSealer(plain, m.Cipher), nil, nil
	}
	for _, key := range m.Previous {
		plain, err = unwrap(key, sealed)
		if err == nil {
			grown := plain.withNewSecret()
			rewritten, err := m.wrap(grown)
			return newSealer(grown, m.Cipher), rewritten, err
		}
	}
	return nil, nil, ErrKey
}

// wrap encrypts an envelope. The result is the cipher byte, salt, nonce and ciphertext.
func (m *Master) wrap(e envelope) ([]byte, error) {
	salt := make([]byte, secretSize)
	rand.Read(salt)
	aead, err := envelopeAEAD(m.Key, salt, m.Cipher)
	if err != nil {
		return nil, err
	}
	out := append([]byte{byte(m.Cipher)}, salt...)
	nonce := make([]byte, aead.NonceSize())
	rand.Read(nonce)
	out = append(out, nonce...)
	return aead.Seal(out, nonce, e, out[:1]), nil
}

func unwrap(key, sealed []byte) (envelope, error) {
	if len(sealed) < 1+secretSize {
		return nil, ErrForged
	}
	aead, err := envelopeAEAD(key, sealed[1:1+secretSize], Cipher(sealed[0]))
	if err != nil {
		return nil, err
	}
	rest := sealed[1+secretSize:]
	if len(rest) < aead.NonceSize() {
		return nil, ErrForged
	}
	plain, err := aead.Open(nil, rest[:aead.NonceSize()], rest[aead.NonceSize():], sealed[:1])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKey, err)
	}
	if !envelope(plain).valid() {
		return nil, ErrForged
	}
	return plain, nil
}

// envelopeAEAD returns the AEAD that encrypts an envelope.
func envelopeAEAD(key, salt []byte, c Cipher) (cipher.AEAD, error) {
	derived, err := hkdf.Key(sha256.New, key, salt, "trellis store envelope", secretSize)
	if err != nil {
		return nil, err
	}
	return c.aead(derived)
}

// derive derives a key for one purpose from a secret.
func derive(secret []byte, purpose string, context []byte, number uint64) ([]byte, error) {
	salt := binary.LittleEndian.AppendUint64(context[:len(context):len(context)], number)
	return hkdf.Key(sha256.New, secret, salt, purpose, secretSize)
}
