package node

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/streaming/natsconn"
)

// network returns how the streaming server reaches NATS. On this server it is an internal service if the
// configuration tells its account. Otherwise it logs in like a client, over an in-process connection.
func (s streamingService) network(o *config.Options, log *slog.Logger) (natsconn.Network, error) {
	c := o.Streaming
	if account, known := streamingAccount(o); known && c.NATSURL == "" {
		return natsconn.InProcess(s.broker, account), nil
	}
	options, err := streamingCredentials(c)
	if err != nil {
		return nil, err
	}
	options = append(options, connectionLogging(log)...)
	if c.NATSURL == "" {
		return natsconn.External("", append(options, nats.InProcessServer(s.broker))...), nil
	}
	if c.TLS.Insecure {
		log.Warn("TLS certificate chain and hostname will not be verified. DO NOT USE IN PRODUCTION!")
	}
	urls, err := externalURL(c.NATSURL)
	return natsconn.External(urls, append(options, streamingTLS(c)...)...), err
}

// streamingAccount returns the account of the streaming server, or false if only a login can tell it.
func streamingAccount(o *config.Options) (account string, known bool) {
	c := o.Streaming
	if c.Account != "" {
		return c.Account, true
	}
	if c.Credentials != "" || c.NKeySeedFile != "" || operatorMode(o) {
		return "", false
	}
	name := cmp.Or(c.User, o.System.NoAuthUser)
	for account, u := range o.AccountUsers() {
		if name != "" && u.Key() == name {
			return account, true
		}
	}
	return config.DefaultAccount, len(o.Accounts) == 0 || c.User == "" && c.Token == ""
}

// externalURL checks the option nats_server_url. A single URL must have a scheme and a host.
func externalURL(text string) (string, error) {
	if text == "" || strings.ContainsAny(text, "@,") {
		return text, nil
	}
	if u, err := url.Parse(text); err != nil || u.Host == "" {
		return "", fmt.Errorf("malformed url: %s", text)
	}
	return text, nil
}

func streamingCredentials(c *config.Streaming) ([]nats.Option, error) {
	options := []nats.Option{nats.UserInfo(c.User, c.Password), nats.Token(c.Token)}
	if c.Credentials != "" {
		options = append(options, nats.UserCredentials(c.Credentials))
	}
	if c.NKeySeedFile != "" {
		nkey, err := nats.NkeyOptionFromSeed(c.NKeySeedFile)
		if err != nil {
			return nil, err
		}
		options = append(options, nkey)
	}
	return options, nil
}

func streamingTLS(c *config.Streaming) []nats.Option {
	t := c.TLS
	if !c.Secure && *t == (config.StreamingTLS{}) {
		return nil
	}
	options := []nats.Option{nats.Secure(&tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: t.ServerName, InsecureSkipVerify: t.Insecure,
	})}
	if t.CAFile != "" {
		options = append(options, nats.RootCAs(t.CAFile))
	}
	if t.CertFile != "" || t.KeyFile != "" {
		options = append(options, nats.ClientCert(t.CertFile, t.KeyFile))
	}
	return options
}

// connectionLogging logs what happens to a client connection.
func connectionLogging(log *slog.Logger) []nats.Option {
	return []nats.Option{
		nats.DisconnectErrHandler(func(nc *nats.Conn, err error) {
			if err != nil {
				log.Error(fmt.Sprintf("connection %q has been disconnected: %v", nc.Opts.Name, err))
			}
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			log.Info(fmt.Sprintf("connection %q reconnected to NATS Server at %q", nc.Opts.Name, nc.ConnectedUrlRedacted()))
		}),
		nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
			log.Error(fmt.Sprintf("Asynchronous error on connection %q: %v", nc.Opts.Name, err))
		}),
	}
}
