package clientfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/armor"
	"github.com/trellismq/trellis/internal/base/homedir"
	"github.com/trellismq/trellis/internal/base/nonce"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/sdk/textfile/pemfile"
)

// Credentials authenticates with the user JWT and the seed in a credentials file. The path may contain environment
// variables and begin with "~".
func Credentials(path string) nats.Option {
	path = homedir.Expand(path)
	return nats.UserJWT(func() (string, error) {
		text, err := readArmored(path)
		if err != nil {
			return "", err
		}
		defer clear(text)
		token, err := nkeys.ParseDecoratedJWT(text)
		return strings.TrimSpace(token), err
	}, signer(path))
}

// JWTAndSeed authenticates with a user JWT and its seed. Unlike the option of nats.go, it signs with the context that
// a post-quantum key needs.
func JWTAndSeed(token, seed string) nats.Option {
	return nats.UserJWT(func() (string, error) { return token, nil }, func(challenge []byte) ([]byte, error) {
		pair, err := nkeys.FromSeed([]byte(seed))
		if err != nil {
			return nil, fmt.Errorf("unable to extract key pair from seed: %w", err)
		}
		defer pair.Wipe()
		return nonce.Client.Sign(pair, challenge)
	})
}

// readArmored reads a file with a JWT or a seed. The caller clears the result.
func readArmored(path string) ([]byte, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	defer clear(text)
	return armor.Trim(text), nil
}

// Nkey authenticates with the user seed in a file.
func Nkey(path string) (nats.Option, error) {
	pair, err := readSeed(path)
	if err != nil {
		return nil, err
	}
	defer pair.Wipe()
	public, err := pair.PublicKey()
	if err != nil {
		return nil, err
	}
	if !nkeys.IsValidPublicUserKey(public) {
		return nil, errors.New("not the seed of a user")
	}
	return nats.Nkey(public, signer(path)), nil
}

func readSeed(path string) (nkeys.KeyPair, error) {
	text, err := readArmored(path)
	if err != nil {
		return nil, err
	}
	defer clear(text)
	return nkeys.ParseDecoratedNKey(text)
}

func signer(path string) nats.SignatureHandler {
	return func(challenge []byte) ([]byte, error) {
		pair, err := readSeed(path)
		if err != nil {
			return nil, fmt.Errorf("reading the seed in %s: %w", path, err)
		}
		defer pair.Wipe()
		return nonce.Client.Sign(pair, challenge)
	}
}

// TLS presents the certificate in certFile and trusts the authorities in caFile. Either may be empty; with both empty
// the option does nothing.
func TLS(certFile, keyFile, caFile string) nats.Option {
	var certificate nats.TLSCertHandler
	var authorities nats.RootCAsHandler
	if certFile != "" {
		certificate = func() (tls.Certificate, error) {
			pair, err := pemfile.LoadX509KeyPair(certFile, keyFile)
			if err != nil {
				err = fmt.Errorf("loading the client certificate: %w", err)
			}
			return pair, err
		}
	}
	if caFile != "" {
		authorities = func() (*x509.CertPool, error) { return readAuthorities(caFile) }
	}
	if certificate == nil && authorities == nil {
		return func(*nats.Options) error { return nil }
	}
	return nats.ClientTLSConfig(certificate, authorities)
}

func readAuthorities(path string) (*x509.CertPool, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s: no certificate found", path)
	}
	return pool, nil
}
