package signature

import (
	"crypto"
	"crypto/ecdsa"
	_ "crypto/sha256" // registers crypto.SHA256
	_ "crypto/sha512" // registers crypto.SHA384 and crypto.SHA512
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// Keys are the public keys that may sign modules.
type Keys []*ecdsa.PublicKey

// ParseKeys returns the ECDSA public keys of a PEM file, such as cosign.pub. The file must have at least one, and no
// other block.
func ParseKeys(text []byte) (Keys, error) {
	var keys Keys
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		key, err := parseKey(block)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("no PEM public key found")
	}
	if len(keys) != strings.Count(string(text), "-----BEGIN ") {
		return nil, errors.New("a PEM block is malformed")
	}
	return keys, nil
}

func parseKey(block *pem.Block) (*ecdsa.PublicKey, error) {
	if strings.Contains(block.Type, "PRIVATE KEY") {
		return nil, errors.New("this is a private key; give the public key, such as cosign.pub")
	}
	if block.Type != "PUBLIC KEY" {
		return nil, fmt.Errorf("expected a PEM public key, found %q", block.Type)
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("malformed public key: %w", err)
	}
	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok {
		return nil, fmt.Errorf("only ECDSA keys are supported, not %T", parsed)
	}
	return key, nil
}

// hashesOf returns the hash functions that cosign uses with a key: SHA-256, and from version 3 on the one that matches
// the curve.
func hashesOf(key *ecdsa.PublicKey) []crypto.Hash {
	switch key.Params().BitSize {
	case 384:
		return []crypto.Hash{crypto.SHA384, crypto.SHA256}
	case 521:
		return []crypto.Hash{crypto.SHA512, crypto.SHA256}
	}
	return []crypto.Hash{crypto.SHA256}
}

// message is signed bytes. It computes each of its hashes once.
type message struct {
	content []byte
	sums    map[crypto.Hash][]byte
}

func newMessage(content []byte) message {
	return message{content: content, sums: map[crypto.Hash][]byte{}}
}

func (m message) sum(function crypto.Hash) []byte {
	if m.sums[function] == nil {
		hash := function.New()
		hash.Write(m.content)
		m.sums[function] = hash.Sum(nil)
	}
	return m.sums[function]
}

// digest returns the OCI digest of the content.
func (m message) digest() string { return fmt.Sprintf("sha256:%x", m.sum(crypto.SHA256)) }

// signed reports whether value is a signature of the message by one of the keys.
func (k Keys) signed(m message, value []byte) bool {
	for _, key := range k {
		for _, function := range hashesOf(key) {
			if ecdsa.VerifyASN1(key, m.sum(function), value) {
				return true
			}
		}
	}
	return false
}
