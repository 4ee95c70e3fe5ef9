package login

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/clientfiles"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/textfile/pemfile"
)

// addCertificate adds the certificate of the flags, if the key belongs to it.
func addCertificate(cmd *cli.Command, login *observe.Login) error {
	switch {
	case cmd.IsSet("tlscert") != cmd.IsSet("tlskey"):
		return usage.Errorf("--tlscert and --tlskey must be used together")
	case !cmd.IsSet("tlscert"):
		return nil
	}
	pair, err := pemfile.LoadX509KeyPair(cmd.String("tlscert"), cmd.String("tlskey"))
	if err != nil {
		return fmt.Errorf("loading the client certificate: %w", err)
	}
	login.Certificates = pair.Certificate
	return nil
}

// addSignature adds the nkey or the JWT of the flags, and signs a nonce as a client does.
func addSignature(cmd *cli.Command, login *observe.Login) error {
	option, err := keyOption(cmd)
	if option == nil {
		return err
	}
	var client nats.Options
	if err := option(&client); err != nil {
		return err
	}
	if client.UserJWT != nil {
		login.JWT, err = client.UserJWT()
		if err != nil {
			return err
		}
		// Without a JWT in the file, the client library returns all its text, which has the seed.
		if _, err := nkeys.ParseDecoratedNKey([]byte(login.JWT)); err == nil {
			return usage.Errorf("%s has a seed but no JWT: use --nkey", cmd.String("creds"))
		}
	}
	login.NKey = client.Nkey
	login.Nonce = []byte(rand.Text())
	signature, err := client.SignatureCB(login.Nonce)
	login.Signature = base64.RawURLEncoding.EncodeToString(signature)
	return err
}

// keyOption returns nil if the flags name no key.
func keyOption(cmd *cli.Command) (nats.Option, error) {
	switch {
	case cmd.IsSet("creds") && cmd.IsSet("nkey"):
		return nil, usage.Errorf("give --creds or --nkey, not both")
	case cmd.IsSet("creds"):
		return clientfiles.Credentials(cmd.String("creds")), nil
	case !cmd.IsSet("nkey"):
		return nil, nil
	}
	option, err := clientfiles.Nkey(cmd.String("nkey"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmd.String("nkey"), err)
	}
	return option, nil
}
