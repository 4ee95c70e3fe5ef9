package seal

import (
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
)

// FileKey seals the pieces of one file. It is random, so the number of a piece can be its nonce.
type FileKey struct{ aead cipher.AEAD }

// NewFileKey returns a key with one wrapped copy for each master key. The file keeps those copies.
func NewFileKey(c Cipher, masters ...[]byte) (_ *FileKey, wrapped [][]byte, _ error) {
	secret := envelope{envelopeVersion}.withNewSecret()
	for _, key := range masters {
		one, err := (&Master{Key: key, Cipher: c}).wrap(secret)
		if err != nil {
			return nil, nil, err
		}
		wrapped = append(wrapped, one)
	}
	key, err := newFileKey(secret, c)
	return key, wrapped, err
}

// OpenFileKey returns the key of a file, or [ErrKey] if none of the master keys fits.
func OpenFileKey(wrapped, masters [][]byte) (*FileKey, error) {
	for _, one := range wrapped {
		for _, key := range masters {
			if secret, err := unwrap(key, one); err == nil {
				return newFileKey(secret, Cipher(one[0]))
			}
		}
	}
	return nil, ErrKey
}

func newFileKey(e envelope, c Cipher) (*FileKey, error) {
	key, err := derive(e[1:1+secretSize], "trellis file", nil, 0)
	if err != nil {
		return nil, err
	}
	aead, err := c.aead(key)
	return &FileKey{aead}, err
}

// RandomKey returns a master key for a single use.
func RandomKey() []byte { return []byte(rand.Text()) }

// Seal encrypts a piece in place, if its capacity allows. A file that lacks its last piece does not open.
func (k *FileKey) Seal(piece []byte, number uint64, isLast bool) []byte {
	return k.aead.Seal(piece[:0], k.nonce(number, isLast), piece, nil)
}

// Open decrypts a piece in place. It fails with [ErrForged].
func (k *FileKey) Open(sealed []byte, number uint64, isLast bool) ([]byte, error) {
	piece, err := k.aead.Open(sealed[:0], k.nonce(number, isLast), sealed, nil)
	if err != nil {
		return nil, ErrForged
	}
	return piece, nil
}

func (k *FileKey) nonce(number uint64, isLast bool) []byte {
	nonce := make([]byte, k.aead.NonceSize())
	binary.LittleEndian.PutUint64(nonce, number)
	if isLast {
		nonce[len(nonce)-1] = 1
	}
	return nonce
}
