package webhooks

import (
	"encoding/base64"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"golang.org/x/net/http/httpguts"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

const (
	secretPrefix = "whsec_"
	// minSecretSize is the lower bound of Standard Webhooks, in bytes.
	minSecretSize  = 24
	maxConcurrency = 1024
	minTimeout     = 10 * time.Millisecond
	maxRetryDelay  = 365 * 24 * time.Hour
)

var (
	nameOption = option.Text("name").Required().Check(checkName).
			Doc("Name of the endpoint in logs, metrics and findings.")
	accountOption = option.Text("account").Default("$G").Check(checkAccount).
			Doc("Account of the stream.")
	streamOption = option.Text("stream").Required().Check(checkName).
			Doc("Stream whose messages are posted.")
	consumerOption = option.Text("consumer").Required().Check(checkName).
			Doc("Pull consumer of that stream, with explicit acknowledgements.")
	urlOption = option.Text("url").Required().Secret().
			Doc("https:// or http:// URL to which each message is posted.")
	secretsOption = option.TextOrList("secrets").Required().Secret().Check(checkSecrets).
			Doc("Keys that sign each request, as printed by trellis webhooks secret.")
	headersOption = option.TextMap("headers").Secret().Check(checkHeaders).
			Doc("Further headers of each request, such as Authorization.")
	timeoutOption = option.Duration("timeout").Default(15 * time.Second).Check(checkTimeout).
			Doc("Longest time for one request, with its response.")
	concurrencyOption = option.Number("concurrency").Default(8).Check(checkConcurrency).
				Doc("How many requests each server has open at most.")
	retryOption = option.TextOrList("retry").Check(checkRetry).
			Default([]string{"5s", "5m", "30m", "2h", "5h", "10h", "14h", "20h", "24h"}).
			Doc("Delays after a message's first failure, its second, and so on; the last one repeats.")

	endpointTable = option.NewTable(nameOption, accountOption, streamOption, consumerOption, urlOption, secretsOption,
		headersOption, timeoutOption, concurrencyOption, retryOption,
		tlsoption.CAFile, tlsoption.CertFile, tlsoption.KeyFile, tlsoption.AllowPlaintext).Check(checkURL)
	endpointsOption = option.Blocks("endpoints", endpointTable).
			Doc("The consumers whose messages are posted, each with its receiver.")
	moduleTable = option.NewTable(endpointsOption)
)

// source identifies an endpoint across reloads.
type source struct{ name, account, stream, consumer string }

func sourceOf(s *option.Settings) source {
	return source{nameOption.Get(s), accountOption.Get(s), streamOption.Get(s), consumerOption.Get(s)}
}

func checkName(n *option.Node, name string) {
	if name == "" || strings.ContainsAny(name, ` .*>/\`) || strings.ContainsFunc(name, unicode.IsControl) {
		n.Errorf(`%s: expected a name without spaces or any of . * > / \, got %q`, n.Key, name)
	}
}

func checkAccount(n *option.Node, name string) {
	if name == "" {
		n.Errorf("account must not be empty")
	}
}

func checkSecrets(n *option.Node, secrets []string) {
	if len(secrets) == 0 {
		n.Errorf("secrets must not be empty")
	}
	for i, secret := range secrets {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, secretPrefix))
		if err != nil || len(key) < minSecretSize {
			n.Errorf("secrets: entry %d is not %s and at least %d bytes in base64; trellis webhooks secret makes one",
				i+1, secretPrefix, minSecretSize)
		}
	}
}

// ownHeaders are set by the module or by net/http, as are those that start with Nats-.
var ownHeaders = []string{
	idHeader, timestampHeader, signatureHeader,
	"host", "content-length", "transfer-encoding", "trailer", "connection", "upgrade",
}

func checkHeaders(n *option.Node, headers map[string]string) {
	seen := make(map[string]bool)
	for _, written := range slices.Sorted(maps.Keys(headers)) {
		name := http.CanonicalHeaderKey(written)
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			n.Errorf("headers: %q is no header name", written)
		case !httpguts.ValidHeaderFieldValue(headers[written]):
			n.Errorf("headers: the value of %s must be one line of text", name)
		case slices.Contains(ownHeaders, strings.ToLower(name)) || strings.HasPrefix(name, "Nats-"):
			n.Errorf("headers: %s is set by the server", name)
		case seen[name]:
			n.Errorf("headers: %s is given twice", name)
		}
		seen[name] = true
	}
}

func checkTimeout(n *option.Node, timeout time.Duration) {
	if timeout < minTimeout {
		n.Errorf("timeout must be at least %v, got %v", minTimeout, timeout)
	}
}

func checkConcurrency(n *option.Node, concurrency int64) {
	if concurrency < 1 || concurrency > maxConcurrency {
		n.Errorf("concurrency must be from 1 to %d, got %d", maxConcurrency, concurrency)
	}
}

func checkRetry(n *option.Node, delays []string) {
	if len(delays) == 0 {
		n.Errorf("retry must not be empty; the consumer's max_deliver limits the attempts")
	}
	for _, text := range delays {
		if delay, err := time.ParseDuration(text); err != nil || delay <= 0 || delay > maxRetryDelay {
			n.Errorf(`retry: expected a positive duration of up to a year, such as "5s" or "2h", got %q`, text)
		}
	}
}

func checkURL(n *option.Node, s *option.Settings) {
	u := tlsoption.CheckURL(n, s, urlOption.Get(s), "messages")
	if u == nil {
		return
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		n.Errorf("url: the port must be from 1 to 65535")
	}
	if u.Fragment != "" || strings.Contains(u.RawQuery, " ") {
		n.Errorf("url: write # as %%23, and a space as %%20")
	}
	for name := range headersOption.Get(s) {
		if u.User != nil && strings.EqualFold(name, "Authorization") {
			n.Errorf("set either the header Authorization or a user in the URL")
		}
	}
}

// checker checks the module's settings.
type checker struct {
	// running is the service that has started last. A reload does not need the files of its unchanged endpoints.
	running atomic.Pointer[service]
}

// checkEndpoints compares the endpoints with each other and with declared consumers, and reads their TLS files.
func (c *checker) checkEndpoints(o *config.Options, settings *option.Settings, report *option.Report) {
	names, readers := make(map[string]bool), make(map[source]string)
	for _, s := range endpointsOption.Get(settings) {
		from := sourceOf(s)
		consumer := source{account: from.account, stream: from.stream, consumer: from.consumer}
		if names[from.name] {
			report.Errorf(s.PosOf("name"), "two webhook endpoints have the name %q", from.name)
		} else if other := readers[consumer]; other != "" {
			report.Errorf(s.PosOf("consumer"), "the webhook endpoints %q and %q would each get only a part of the "+
				"messages: give each its own consumer", other, from.name)
		}
		names[from.name] = true
		readers[consumer] = from.name
		if err := checkDeclared(o.Modules, from, timeoutOption.Get(s)); err != nil {
			report.Warnf(s.PosOf("consumer"), "the webhook endpoint %q %v", from.name, err)
		}
		if _, err := newTarget(s, nil); err != nil && c.running.Load().targetWith(s) == nil {
			report.Errorf(s.Pos(), "%v", err)
		}
	}
}
