package natsstore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"hash"

	"github.com/minio/highwayhash"
	"golang.org/x/crypto/chacha20"
	"golang.org/x/crypto/chacha20poly1305"
)

// Errors about the encryption key.
var (
	ErrNoKey    = errors.New("it is encrypted, and the jetstream block has no key")
	ErrWrongKey = errors.New("it is encrypted, and neither key nor prev_key of the jetstream block decrypts it")
)

// keySize is the size of all derived keys, in bytes.
const keySize = 32

// fileKey decrypts the files of one stream, block or consumer.
type fileKey struct {
	useAES bool
	secret []byte
	nonce  []byte // of the key file, which a block's key stream also uses
}

// unwrapKey decrypts a key file. It tries each master key with both ciphers, because nats-server converts files one by
// one after a change. The context names the owner of the file.
func unwrapKey(masters []string, account, context string, file []byte) (*fileKey, error) {
	if len(masters) == 0 {
		return nil, ErrNoKey
	}
	for _, master := range masters {
		mac := hmac.New(sha256.New, []byte(master))
		mac.Write([]byte(account + context))
		for _, useAES := range []bool{false, true} {
			wrapping := fileKey{useAES: useAES, secret: mac.Sum(nil)}
			if secret, ok := wrapping.open(file); ok && len(secret) == keySize {
				return &fileKey{useAES, secret, file[:wrapping.aead().NonceSize()]}, nil
			}
		}
	}
	return nil, ErrWrongKey
}

// aead cannot fail, since the sizes of secret and nonce are fixed.
func (k *fileKey) aead() cipher.AEAD {
	if !k.useAES {
		aead, _ := chacha20poly1305.NewX(k.secret)
		return aead
	}
	block, _ := aes.NewCipher(k.secret)
	aead, _ := cipher.NewGCMWithNonceSize(block, aes.BlockSize)
	return aead
}

// open decrypts and authenticates a file that begins with its nonce. A nil key returns the file as it is.
func (k *fileKey) open(file []byte) (plain []byte, ok bool) {
	if k == nil {
		return file, true
	}
	aead := k.aead()
	if len(file) < aead.NonceSize() {
		return nil, false
	}
	plain, err := aead.Open(nil, file[:aead.NonceSize()], file[aead.NonceSize():], nil)
	return plain, err == nil
}

// decryptBlock decrypts a block in place. Only the checksums of its records authenticate it.
func (k *fileKey) decryptBlock(block []byte) {
	var stream cipher.Stream
	if k.useAES {
		c, _ := aes.NewCipher(k.secret)
		stream = cipher.NewCTR(c, k.nonce)
	} else {
		stream, _ = chacha20.NewUnauthenticatedCipher(k.secret, k.nonce)
	}
	stream.XORKeyStream(block, block)
}

// newChecksum returns the hash function for the files of a stream, block or consumer.
func newChecksum(owner string) hash.Hash64 {
	key := sha256.Sum256([]byte(owner))
	h, _ := highwayhash.New64(key[:]) // the key has the right size
	return h
}

func checksumOf(owner string, content []byte) []byte {
	h := newChecksum(owner)
	h.Write(content)
	return h.Sum(nil)
}
