package leaf

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/nonce"
	"github.com/trellismq/trellis/sdk/textfile"
)

// maxCredentialsFile is the largest credentials file, in bytes.
const maxCredentialsFile = 1 << 20

// credentials are what a remote logs in with.
type credentials struct {
	user *url.Userinfo // may be nil
	jwt  string
	key  nkeys.KeyPair // nil for a bearer JWT, or without one
}

// loadCredentials reads the credentials file each time, so that a renewed one needs no reload.
func loadCredentials(r *Remote, u *url.URL) (c credentials, err error) {
	switch {
	case r.CredentialsFile != "":
		c, err = readCredentials(r.CredentialsFile)
		if err != nil {
			err = fmt.Errorf("credentials file %q: %w", r.CredentialsFile, err)
		}
	case r.Seed != "":
		c.key, err = nkeys.FromSeed([]byte(r.Seed))
	}
	c.user = u.User
	return c, err
}

func readCredentials(path string) (credentials, error) {
	f, err := os.Open(path)
	if err != nil {
		return credentials{}, errors.Unwrap(err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxCredentialsFile+1))
	if err != nil {
		return credentials{}, err
	}
	defer clear(text)
	if len(text) > maxCredentialsFile {
		return credentials{}, fmt.Errorf("it is larger than %d bytes", maxCredentialsFile)
	}
	return parseCredentials(text)
}

// parseCredentials finds the user JWT and the seed, each on a line of its own. Errors never quote the text.
func parseCredentials(content []byte) (c credentials, err error) {
	text, err := textfile.Decode(content)
	if err != nil {
		return credentials{}, err
	}
	defer clear(text)
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		switch {
		case bytes.ContainsAny(line, " \t"):
		case c.jwt == "" && bytes.HasPrefix(line, []byte("eyJ")) && bytes.Count(line, []byte(".")) == 2:
			c.jwt = string(line)
		case c.key == nil && bytes.HasPrefix(line, []byte("SU")):
			c.key, err = nkeys.FromSeed(line)
			if err != nil {
				return credentials{}, errors.New("its nkey seed is damaged")
			}
		}
	}
	if c.jwt == "" {
		return credentials{}, errors.New("it has no user JWT")
	}
	return c, nil
}

// addTo fills in the credentials of CONNECT. A user without a password may also be a token.
func (c *credentials) addTo(connect *peerproto.LeafConnect, challenge string) (err error) {
	password, hasPassword := c.user.Password()
	connect.User = c.user.Username()
	connect.Password = password
	connect.JWT = c.jwt
	if !hasPassword {
		connect.Token = connect.User
	}
	if c.key == nil {
		return nil
	}
	if strings.HasPrefix(challenge, "{") { // the signature could pass for that of a document
		return errors.New("the nonce is a JSON object")
	}
	if c.jwt == "" {
		connect.NKey, err = c.key.PublicKey()
		if err != nil {
			return err
		}
	}
	signature, err := nonce.Leaf.Sign(c.key, []byte(challenge))
	connect.Signature = base64.RawURLEncoding.EncodeToString(signature)
	return err
}
