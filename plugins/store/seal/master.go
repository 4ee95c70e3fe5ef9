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

// Cipher is how records and documents are encrypted.
type Cipher uint8

// The ciphers. Each is also written into what it sealed, so that a store may hold both.
const (
	AES    Cipher = 1 // AES-256-GCM
	ChaCha Cipher = 2 // ChaCha20-Poly1305
)

// ParseCipher knows the names of the configuration: "aes" and "chachapoly", "chacha".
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

// aead makes the cipher for a key of 32 bytes.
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

// Errors of opening.
var (
	// ErrKey: none of the configured keys opens the store's envelope.
	ErrKey = errors.New("the store is sealed with another key")
	// ErrForged: what is stored was not sealed by this store.
	ErrForged = errors.New("decryption failed: the sealed data was altered")
)

// Master is the configured key.
type Master struct {
	Key      []byte   // any length
	Previous [][]byte // earlier keys: needed until the store has been opened once with Key
	Cipher   Cipher   // for what is written from now on
}

const (
	secretSize      = 32
	envelopeVersion = 1
)

// envelope is the plain content: a version, then a secret per generation, the oldest first.
type envelope []byte

func (e envelope) generations() int { return (len(e) - 1) / secretSize }

func (e envelope) valid() bool {
	return len(e) > secretSize && (len(e)-1)%secretSize == 0 && e[0] == envelopeVersion && e.generations() <= 0xffff
}

// grown is the envelope with another secret.
func (e envelope) grown() envelope {
	secret := make([]byte, secretSize)
	rand.Read(secret) // never fails
	return append(e[:len(e):len(e)], secret...)
}

// Open makes the sealer of a store out of its envelope; nil begins a new store. If the
// envelope has to be stored again, before anything is sealed, it is returned.
func (m *Master) Open(sealed []byte) (*Sealer, []byte, error) {
	if sealed == nil {
		fresh := envelope{envelopeVersion}.grown()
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
			grown := plain.grown()
			rewritten, err := m.wrap(grown)
			return newSealer(grown, m.Cipher), rewritten, err
		}
	}
	return nil, nil, ErrKey
}

// wrap encrypts an envelope: cipher, salt, nonce, ciphertext.
func (m *Master) wrap(e envelope) ([]byte, error) {
	salt := make([]byte, secretSize)
	rand.Read(salt)
	aead, err := wrapping(m.Key, salt, m.Cipher)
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
	aead, err := wrapping(key, sealed[1:1+secretSize], Cipher(sealed[0]))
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

// wrapping is the cipher of an envelope.
func wrapping(key, salt []byte, c Cipher) (cipher.AEAD, error) {
	derived, err := hkdf.Key(sha256.New, key, salt, "trellis store envelope", secretSize)
	if err != nil {
		return nil, err
	}
	return c.aead(derived)
}

// derive makes a key out of a secret for one purpose.
func derive(secret []byte, purpose string, context []byte, number uint64) ([]byte, error) {
	salt := binary.LittleEndian.AppendUint64(context[:len(context):len(context)], number)
	return hkdf.Key(sha256.New, secret, salt, purpose, secretSize)
}
