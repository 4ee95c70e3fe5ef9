package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"
	"golang.org/x/net/proxy"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/homedir"
	"github.com/trellismq/trellis/sdk/textfile"
)

// contextSettings returns the settings of the context that the flag names, without the login that other flags replace.
func contextSettings(cmd *cli.Command) (settings, error) {
	return loadContext(cmd.String("context"), func(c *contextFile) {
		// A login is replaced as a whole, so that one user's secret is never sent for another.
		if slices.ContainsFunc([]string{"user", "token", "creds", "nkey"}, cmd.IsSet) {
			c.contextLogin = contextLogin{}
			c.URL = replaceLogins(c.URL, func(string) string { return "" })
		}
		if cmd.IsSet("password") {
			c.Password = ""
			password := cmd.String("password")
			c.URL = replaceLogins(c.URL, func(login string) string { return withPassword(login, password) })
		}
	})
}

// SkipContext is for a use of a command that connects to no context's server, for the given reason. It says so if the
// flag names a context. It refuses one with a JetStream domain, as the result would be taken for that domain's.
// Internal use: only the commands need it.
func SkipContext(cmd *cli.Command, reason string) error {
	if !cmd.IsSet("context") {
		return nil
	}
	c, err := readContext(cmd.String("context"))
	if err == nil && c.Domain+c.APIPrefix != "" {
		return usage.Errorf("--context names a JetStream domain, but %s; remove the flag", reason)
	}
	_, err = fmt.Fprintf(cmd.Root().ErrWriter, "note: --context has no effect, since %s\n", reason)
	return err
}

// replaceLogins replaces the login in each URL of a list that has one, since nats.go prefers it to any other. The
// argument and the result of replace include the "@".
func replaceLogins(list string, replace func(login string) string) string {
	urls := strings.Split(list, ",")
	for i, text := range urls {
		start, end := 0, strings.LastIndexByte(text, '@')+1
		if scheme, _, found := strings.Cut(text[:end], "://"); found {
			start = len(scheme + "://")
		}
		if end > 0 {
			urls[i] = text[:start] + replace(text[start:end]) + text[end:]
		}
	}
	return strings.Join(urls, ",")
}

// withPassword returns the login of a URL with another password.
func withPassword(login, password string) string {
	user, _, _ := strings.Cut(strings.TrimSuffix(login, "@"), ":")
	escaped := strings.ReplaceAll(url.QueryEscape(password), "+", "%20")
	return user + ":" + escaped + "@"
}

// loadContext reads a context, lets edit change it, and resolves its references.
func loadContext(name string, edit func(*contextFile)) (settings, error) {
	if name == "" {
		return settings{}, usage.Errorf("--context needs a name; `nats context ls` lists them")
	}
	c, err := readContext(name)
	if err != nil {
		return settings{}, fmt.Errorf("context %q: %w", name, err)
	}
	edit(&c)
	s, err := c.resolve()
	if err != nil {
		return settings{}, fmt.Errorf("context %q: %w", name, err)
	}
	return s, nil
}

// check refuses the fields that could not be applied together.
func (c *contextFile) check() error {
	switch {
	case c.Password != "" && c.User == "":
		return errors.New("it has a password, but no user")
	case c.Seed != "" && c.JWT == "":
		return errors.New("it has a user_seed, but no user_jwt")
	case c.Creds != "" && c.NKey != "", c.JWT != "" && c.Creds+c.NKey != "":
		return errors.New("it may have only one of creds, nkey and user_jwt")
	case (c.Cert == "") != (c.Key == ""):
		return errors.New("cert and key must be used together")
	case c.Domain != "" && c.APIPrefix != "":
		return errors.New("it may have only one of jetstream_domain and jetstream_api_prefix")
	case c.InboxPrefix != "" && !isPrefix(c.InboxPrefix):
		return errors.New("inbox_prefix must be a subject without wildcards")
	case c.APIPrefix != "" && !isPrefix(strings.TrimSuffix(c.APIPrefix, ".")):
		return errors.New("jetstream_api_prefix must be a subject without wildcards")
	case c.Domain != "" && !isPrefix(c.Domain):
		return errors.New("jetstream_domain is not the name of a domain")
	}
	return nil
}

func (c *contextFile) resolve() (settings, error) {
	if err := c.check(); err != nil {
		return settings{}, err
	}
	s := settings{
		servers: c.URL, user: c.User, tlsFirst: c.TLSFirst, inboxPrefix: c.InboxPrefix,
		domain: c.Domain, apiPrefix: strings.TrimSuffix(c.APIPrefix, "."),
	}
	if s.servers == "" {
		s.servers = nats.DefaultURL
	}
	for _, field := range []struct {
		name, text string
		resolve    func(string) (string, error)
		into       *string
	}{
		{"password", c.Password, resolveSecret, &s.password},
		{"token", c.Token, resolveSecret, &s.token},
		{"user_jwt", c.JWT, resolveSecret, &s.jwt},
		{"user_seed", c.Seed, resolveSecret, &s.seed},
		{"creds", c.Creds, resolvePath, &s.creds},
		{"nkey", c.NKey, resolvePath, &s.nkey},
		{"cert", c.Cert, resolvePath, &s.certificate},
		{"key", c.Key, resolvePath, &s.key},
		{"ca", c.CA, resolvePath, &s.authorities},
	} {
		if field.text == "" {
			continue
		}
		value, err := field.resolve(field.text)
		if err != nil {
			return settings{}, fmt.Errorf("%s: %w", field.name, err)
		}
		*field.into = value
	}
	var err error
	s.proxy, err = socksDialer(c.Proxy)
	return s, err
}

// splitReference returns the scheme by which the nats command would look a value up, and what follows it. The scheme is
// "" for a value that stands for itself.
func splitReference(text string) (scheme, rest string) {
	scheme, rest, found := strings.Cut(text, ":")
	scheme = strings.ToLower(scheme)
	if !found || !slices.Contains([]string{"file", "env", "op", "nsc", "data"}, scheme) {
		return "", text
	}
	return scheme, strings.TrimPrefix(rest, "//")
}

// resolveSecret returns a secret that is written in a context, or that a variable or a file holds.
func resolveSecret(text string) (secret string, err error) {
	scheme, rest := splitReference(text)
	switch scheme {
	case "":
		return text, nil
	case "env":
		secret = os.Getenv(rest)
	case "file":
		secret, err = readSecret(text)
	default:
		err = fmt.Errorf("%s: references are not supported. Use env://VARIABLE or file://PATH", scheme)
	}
	secret = strings.TrimRight(secret, "\r\n")
	if err == nil && secret == "" {
		err = fmt.Errorf("what its %s: reference names is not set, or is empty", scheme)
	}
	return secret, err
}

func readSecret(reference string) (string, error) {
	path, err := resolvePath(reference)
	if err != nil {
		return "", err
	}
	text, err := textfile.Read(path)
	return string(text), err
}

// resolvePath returns the path that a context names, with its variables and a leading "~" expanded.
func resolvePath(text string) (string, error) {
	scheme, path := splitReference(text)
	if scheme != "" && scheme != "file" {
		return "", fmt.Errorf("%s: references are not supported. Use the path of a file", scheme)
	}
	if strings.Contains(path, "\n") {
		return "", errors.New("it must be the path of a file, and not the file's text")
	}
	path = os.ExpandEnv(path)
	if path == "" {
		return "", errors.New("the path is empty once its variables are expanded")
	}
	return homedir.Replace(path, homeDir)
}

// socksDialer returns the dialer for the URL of a proxy, or nil for "". Its error omits the URL, which may have a
// password.
func socksDialer(address string) (nats.CustomDialer, error) {
	if address == "" {
		return nil, nil
	}
	errInvalid := errors.New("socks_proxy must have the form socks5://[USER:PASSWORD@]HOST:PORT")
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" {
		return nil, errInvalid
	}
	dialer, err := proxy.FromURL(u, proxy.Direct)
	if err != nil {
		return nil, errInvalid
	}
	return limitedDialer{dialer.(proxy.ContextDialer)}, nil
}

// limitedDialer applies connectTimeout, which nats.go leaves to a custom dialer.
type limitedDialer struct{ proxy.ContextDialer }

func (d limitedDialer) Dial(network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
	defer cancel()
	return d.DialContext(ctx, network, address)
}
