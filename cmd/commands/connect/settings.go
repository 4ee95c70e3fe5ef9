package connect

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/clientfiles"
	"github.com/trellismq/trellis/internal/base/printable"
)

// errHalfCertificate means that only one of a certificate and its key was given.
var errHalfCertificate = usage.Errorf("-tlscert and -tlskey must be used together")

// settings say how to connect, whether they come from flags, variables or a context.
type settings struct {
	servers               string
	user, password, token string
	creds, nkey           string // files
	inboxPrefix           string

	certificate, key, authorities string // files
	tlsFirst, insecure            bool

	// Only a context has these.
	jwt, seed         string
	proxy             nats.CustomDialer // may be nil
	domain, apiPrefix string            // of JetStream
}

// chooseSettings returns the settings of the context, if the flags name one, with the other flags on top.
func chooseSettings(cmd *cli.Command) (s settings, err error) {
	s.servers = nats.DefaultURL
	if cmd.IsSet("context") {
		s, err = contextSettings(cmd)
		if err != nil {
			return s, err
		}
		s.password = cmp.Or(s.password, os.Getenv(passwordVariable)) // for a context that must not hold it
	}
	for name, setting := range map[string]*string{
		"server": &s.servers, "user": &s.user, "password": &s.password, "token": &s.token, "creds": &s.creds,
		"nkey": &s.nkey, "tlscert": &s.certificate, "tlskey": &s.key, "tlscacert": &s.authorities,
		"inbox-prefix": &s.inboxPrefix,
	} {
		if cmd.IsSet(name) {
			*setting = cmd.String(name)
		}
	}
	if cmd.IsSet("tlsfirst") {
		s.tlsFirst = cmd.Bool("tlsfirst")
	}
	s.insecure = cmd.Bool("insecure")
	if cmd.IsSet("inbox-prefix") && !isPrefix(s.inboxPrefix) {
		return s, usage.Errorf("-inbox-prefix %q: want a subject without wildcards, such as _INBOX.ann", s.inboxPrefix)
	}
	if (s.certificate == "") != (s.key == "") {
		return s, errHalfCertificate
	}
	return s, nil
}

// checkPasswordFlag refuses --password if there is no user to send it for. Without a context it only warns, since
// scripts for Trellis 0.11 may pass it to a server that needs none. $NATS_PASSWORD may be meant for other commands.
func checkPasswordFlag(cmd *cli.Command, s *settings) error {
	const advice = "--password needs a user: add --user, or leave --password out"
	switch password := cmd.String("password"); {
	case password == "", s.user != "":
		return nil
	case cmd.IsSet("context") && !cmd.IsSet("server") && strings.Contains(s.servers, "@"): // it is in the URLs now
		return nil
	case cmd.IsSet("context"):
		return usage.Errorf(advice)
	case password == os.Getenv(passwordVariable):
		return nil
	}
	fmt.Fprintln(cmd.Root().ErrWriter, "warning: the password is not sent, because "+advice)
	return nil
}

// isPrefix reports whether a text is a subject without wildcards.
func isPrefix(text string) bool {
	hasEmptyToken := slices.Contains(strings.Split(text, "."), "")
	return !hasEmptyToken && !strings.ContainsAny(text, "*> ") && !strings.ContainsFunc(text, printable.IsControl)
}

func (s *settings) options() ([]nats.Option, error) {
	options, err := s.credentialOptions()
	if err != nil {
		return nil, err
	}
	if s.inboxPrefix != "" {
		options = append(options, nats.CustomInboxPrefix(s.inboxPrefix))
	}
	if s.proxy != nil { // which may know names that this machine cannot resolve
		options = append(options, nats.SetCustomDialer(s.proxy), nats.SkipHostLookup())
	}
	return append(options, s.tlsOptions()...), nil
}

// credentialOptions returns the options that authenticate the client.
func (s *settings) credentialOptions() (options []nats.Option, err error) {
	if s.creds != "" {
		options = append(options, clientfiles.Credentials(s.creds))
	}
	if s.nkey != "" {
		option, err := clientfiles.Nkey(s.nkey)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.nkey, err)
		}
		options = append(options, option)
	}
	switch {
	case s.seed != "":
		options = append(options, clientfiles.JWTAndSeed(s.jwt, s.seed))
	case s.jwt != "": // a bearer token needs no signature
		options = append(options, nats.UserJWT(
			func() (string, error) { return s.jwt, nil }, func([]byte) ([]byte, error) { return nil, nil }))
	}
	if s.token != "" {
		options = append(options, nats.Token(s.token))
	}
	if s.user != "" {
		options = append(options, nats.UserInfo(s.user, s.password))
	}
	return options, nil
}

// tlsOptions returns the options for TLS.
func (s *settings) tlsOptions() (options []nats.Option) {
	if s.insecure {
		// This option comes first, because it replaces the configuration that the others modify.
		options = append(options, nats.Secure(&tls.Config{InsecureSkipVerify: true}))
	}
	options = append(options, clientfiles.TLS(s.certificate, s.key, s.authorities))
	if s.tlsFirst {
		options = append(options, nats.TLSHandshakeFirst())
	}
	return options
}
