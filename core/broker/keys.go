package broker

import (
	"fmt"

	"github.com/nats-io/nkeys"
)

// Keys are a server's signing key and encryption key. They are new at every start and never leave the process. They
// are safe for concurrent use.
type Keys struct {
	server nkeys.KeyPair // of the public key id
	curve  nkeys.KeyPair // of the public key xkey
	id     string
	xkey   string
}

// NewKeys makes the keys of one server.
func NewKeys() (*Keys, error) {
	var k Keys
	var err error
	if k.server, err = nkeys.CreateServer(); err == nil {
		k.id, err = k.server.PublicKey()
	}
	if err != nil {
		return nil, fmt.Errorf("server key: %w", err)
	}
	if k.curve, err = nkeys.CreateCurveKeys(); err == nil {
		k.xkey, err = k.curve.PublicKey()
	}
	if err != nil {
		return nil, fmt.Errorf("server curve key: %w", err)
	}
	return &k, nil
}

// ID is the server's public nkey, new at every start.
func (k *Keys) ID() string { return k.id }

// XKey is the server's public curve key, new at every start.
func (k *Keys) XKey() string { return k.xkey }

// Sign returns the signature of data by the key of ID.
func (k *Keys) Sign(data []byte) ([]byte, error) { return k.server.Sign(data) }

// Seal encrypts data for the holder of a curve key, as the holder of XKey.
func (k *Keys) Seal(data []byte, recipient string) ([]byte, error) {
	return k.curve.Seal(data, recipient)
}

// Unseal decrypts what the holder of a curve key sealed for XKey.
func (k *Keys) Unseal(data []byte, sender string) ([]byte, error) { return k.curve.Open(data, sender) }
