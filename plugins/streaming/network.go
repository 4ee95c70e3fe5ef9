package streaming

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/clientfiles"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
)

// network returns how the streaming server reaches NATS, and its account on this server. Here it is an internal
// service with the permissions of its user, if the configuration defines that. Otherwise it logs in like a client,
// over an in-process connection.
func (s *service) network(o *config.Options, log *slog.Logger) (natsconn.Network, string, error) {
	c := o.Streaming
	user, err := configuredStreamingUser(o)
	if err != nil {
		return nil, "", err
	}
	if user != nil {
		s.applyUser(c.User, user)
		return s.user.Restrict(natsconn.InProcess(s.Broker(), user.account)), user.account, nil
	}
	options, err := streamingCredentials(c)
	if err != nil {
		return nil, "", err
	}
	options = append(options, connectionLogging(log)...)
	if c.NATSURL == "" {
		options = append(options, nats.InProcessServer(s.Broker()))
		account, err := s.loginAccount(options)
		if err == nil && c.Account != "" && c.Account != account {
			err = fmt.Errorf("its credentials belong to the account %q, not to %q", account, c.Account)
		}
		return natsconn.External("", options...), account, err
	}
	if c.TLS.Insecure {
		log.Warn("TLS certificate chain and hostname will not be verified. DO NOT USE IN PRODUCTION!")
	}
	if network := s.Process().Network; !hostnet.IsSystem(network) {
		options = append(options, nats.SetCustomDialer(hostnet.Dialer{Network: network}), nats.SkipHostLookup())
	}
	urls, err := externalURL(c.NATSURL)
	options = append(options, streamingTLS(c)...)
	return natsconn.External(urls, options...), cmp.Or(c.Account, config.DefaultAccount), err
}

// loginAccount logs in to this server, and returns the account that it gets.
func (s *service) loginAccount(options []nats.Option) (string, error) {
	nc, err := nats.Connect("", options...)
	if err != nil {
		return "", fmt.Errorf("cannot log in with its credentials: %w", err)
	}
	defer nc.Close()
	id, err := nc.GetClientID()
	if err != nil {
		return "", err
	}
	for c := range s.Broker().InspectConnections(broker.OpenPhase) {
		if c.ID == id {
			return cmp.Or(c.Account, config.DefaultAccount), nil
		}
	}
	return "", nats.ErrConnectionClosed
}

// externalURL checks the option nats_server_url. A single URL must have a scheme and a host.
func externalURL(text string) (string, error) {
	urls := strings.Split(text, ",")
	for i, one := range urls {
		one = strings.TrimSpace(one)
		if !strings.Contains(one, "://") {
			one = "nats://" + one
		}
		u, err := redact.ParseURL(one)
		if err != nil { // the error of nats.go would quote it
			return "", fmt.Errorf("malformed url: %w", err)
		}
		if redact.HasHiddenHost(u) {
			urls[i] = u.String()
		}
	}
	text = strings.Join(urls, ",")
	if text == "" || strings.ContainsAny(text, "@,") {
		return text, nil
	}
	if u, err := url.Parse(text); err != nil || u.Host == "" {
		return "", fmt.Errorf("malformed url: %s", redact.URL(text))
	}
	return text, nil
}

func streamingCredentials(c *config.Streaming) ([]nats.Option, error) {
	options := []nats.Option{nats.UserInfo(c.User, c.Password), nats.Token(c.Token)}
	if c.Credentials != "" {
		options = append(options, clientfiles.Credentials(c.Credentials))
	}
	if c.NKeySeedFile != "" {
		nkey, err := clientfiles.Nkey(c.NKeySeedFile)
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
			address := redact.URL(nc.ConnectedUrl())
			log.Info(fmt.Sprintf("connection %q reconnected to NATS Server at %q", nc.Opts.Name, address))
		}),
		nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
			log.Error(fmt.Sprintf("Asynchronous error on connection %q: %v", nc.Opts.Name, err))
		}),
	}
}
