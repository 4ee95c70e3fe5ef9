package nkey

import (
	"encoding/base64"
	"fmt"
	"io"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

var (
	errSignNeedsKey         = usage.Errorf("-sign needs a seed: -inkey FILE")
	errVerifyNeedsKey       = usage.Errorf("-verify needs a key: -inkey FILE or -pubin FILE")
	errVerifyNeedsSignature = usage.Errorf("-verify needs a signature: -sigfile FILE")
)

// sign prints the signature of a file.
func sign(out io.Writer, f files, name, seed string) error {
	if seed == "" {
		return errSignNeedsKey
	}
	pair, err := f.pair(seed)
	if err != nil {
		return err
	}
	defer pair.Wipe()
	content, err := f.read(name)
	if err != nil {
		return err
	}
	signature, err := pair.Sign(content)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, base64.RawURLEncoding.EncodeToString(signature))
	return err
}

// verify checks the signature of a file and prints the result.
func verify(out io.Writer, f files, name, signatureFile, seed, public string) error {
	switch {
	case seed == "" && public == "":
		return errVerifyNeedsKey
	case signatureFile == "":
		return errVerifyNeedsSignature
	}
	pair, err := f.verifier(seed, public)
	if err != nil {
		return err
	}
	content, err := f.read(name)
	if err != nil {
		return err
	}
	encoded, err := f.text(signatureFile)
	if err != nil {
		return err
	}
	signature, err := base64.RawURLEncoding.DecodeString(string(encoded))
	if err != nil {
		return fmt.Errorf("%s: %w", signatureFile, err)
	}
	if err := pair.Verify(content, signature); err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, "Verified OK")
	return err
}

// verifier returns the key of a seed, or else a public one.
func (f files) verifier(seed, public string) (nkeys.KeyPair, error) {
	if seed != "" {
		return f.pair(seed)
	}
	text, err := f.key(public)
	if err != nil {
		return nil, err
	}
	pair, err := nkeys.FromPublicKey(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", public, err)
	}
	return pair, nil
}
