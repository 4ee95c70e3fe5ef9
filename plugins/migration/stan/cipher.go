package stan

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/trellismq/trellis/plugins/streaming/importer"
)

// An encrypted payload is a cipher code, a nonce, and the ciphertext with its tag.
const (
	codeAES     = 1
	codeChaCha  = 2
	nonceSize   = 12
	counterSize = 8 // at the end of the nonce
	tagSize     = 16
)

// payloadCipher decrypts the payloads of one channel, or the entries of a Raft log.
type payloadCipher struct {
	byCode [codeChaCha + 1]cipher.AEAD
	plain  []byte
}

func newChannelCipher(key, channel string) (*payloadCipher, error) {
	master := sha256.Sum256([]byte(key))
	// The old server hashes the material behind as many zero bytes as it is long.
	material := slices.Concat(master[:], []byte("."+channel))
	return newPayloadCipher(sha256.Sum256(append(make([]byte, len(material)), material...)))
}

func newPayloadCipher(key [sha256.Size]byte) (*payloadCipher, error) {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	c := new(payloadCipher)
	if c.byCode[codeAES], err = cipher.NewGCM(block); err != nil {
		return nil, err
	}
	c.byCode[codeChaCha], err = chacha20poly1305.New(key[:])
	return c, err
}

func hasCipherCode(data []byte) bool {
	return len(data) > 0 && (data[0] == codeAES || data[0] == codeChaCha)
}

// decrypt returns the plaintext, which is valid until the next call. Data without a cipher code is plaintext.
func (c *payloadCipher) decrypt(data []byte) ([]byte, error) {
	if !hasCipherCode(data) {
		return data, nil
	}
	if len(data) < 1+nonceSize+tagSize {
		return nil, fmt.Errorf("%d bytes are too few for encrypted data", len(data))
	}
	plain, err := c.byCode[data[0]].Open(c.plain[:0], data[1:1+nonceSize], data[1+nonceSize:], nil)
	c.plain = plain
	return plain, err
}

// nonceWatch recognizes the encrypted payloads of a channel without the key. A nonce is a random prefix and a counter.
// The counter equals the sequence for the first message that a server encrypts after its start, unless that follows
// an empty message, which is not encrypted or counted.
type nonceWatch struct {
	prefix  [1 + nonceSize - counterSize]byte // with the cipher code
	counter uint64                            // of the previous message that may be encrypted, or 0
}

// looksEncrypted must see the messages in order.
func (w *nonceWatch) looksEncrypted(m importer.ImportedMessage) bool {
	if !hasCipherCode(m.Data) || len(m.Data) <= 1+nonceSize+tagSize {
		return false
	}
	previous := *w
	copy(w.prefix[:], m.Data)
	w.counter = binary.BigEndian.Uint64(m.Data[len(w.prefix):])
	continues := previous.counter > 0 && w.prefix == previous.prefix && w.counter == previous.counter+1
	return w.counter == m.Sequence || continues && w.counter < m.Sequence
}
