package sealed

import (
	"context"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"errors"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Driver makes transformers that encrypt payloads on publish and decrypt them on delivery.
type Driver struct {
	nonces func([]byte) // fills a nonce; nil means random bytes
}

var (
	key   = option.Text("key").Required().Secret().Doc("32 random bytes in base64.")
	table = option.NewTable(key)
)

// Describe returns the driver's name, hooks and options.
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name:    "sealed",
		Summary: "encrypts payloads on publish and decrypts them on deliver",
		Hooks:   transform.OnPublish | transform.OnDeliver,
		Reads:   transform.Payload,
		Writes:  transform.Payload,
		Options: table,
	}
}

// Open validates the key.
func (d Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	bytes, err := base64.StdEncoding.DecodeString(key.Get(settings))
	if err != nil || len(bytes) != chacha20poly1305.KeySize {
		return nil, errors.New("a key is 32 bytes in base64")
	}
	seal, err := chacha20poly1305.NewX(bytes) // its nonces are long enough to choose at random
	if d.nonces == nil {
		d.nonces = func(b []byte) { rand.Read(b) } // never fails
	}
	return sealer{seal, d.nonces}, err
}

type sealer struct {
	cipher.AEAD
	nonces func([]byte)
}

// Transform encrypts or decrypts each payload. The nonce precedes the ciphertext.
func (s sealer) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if batch.Hook == transform.OnPublish {
			sealed := answer.Scratch(s.NonceSize() + len(m.Payload) + s.Overhead())[:s.NonceSize()]
			s.nonces(sealed)
			answer.Replace(transform.Change{}.WithPayload(s.Seal(sealed, sealed, m.Payload, nil)))
			continue
		}
		if len(m.Payload) < s.NonceSize() {
			answer.Reject("not sealed")
			continue
		}
		nonce, sealed := m.Payload[:s.NonceSize()], m.Payload[s.NonceSize():]
		if opened, err := s.Open(answer.Scratch(len(sealed)), nonce, sealed, nil); err != nil {
			answer.Reject("not sealed with this key")
		} else {
			answer.Replace(transform.Change{}.WithPayload(opened))
		}
	}
	return nil
}

// Close has nothing to release.
func (sealer) Close(context.Context) error { return nil }
