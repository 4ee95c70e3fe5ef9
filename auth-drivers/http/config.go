package http

import (
	"strings"
	"unicode"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

const largestMaxResponse = 16 << 20

var (
	urlOption = option.Text("url").ShowAs(redact.URL).
			Doc("https:// or http:// URL to which credentials are posted; required without authorize_url.")
	authorizeURLOption = option.Text("authorize_url").ShowAs(redact.URL).
				Doc("URL that decides the subjects in a user's list authorize.")
	secretOption = option.Text("secret").Secret().
			Doc("Bearer token by which the service recognizes the server.").
			Check(func(n *option.Node, secret string) {
			if secret == "" || strings.ContainsFunc(secret, unicode.IsControl) {
				n.Errorf("secret must be one line of text, and not be empty")
			}
		})
	maxResponseOption = option.Size("max_response").Default(64 << 10).
				Doc("Largest body of a response.").
				Check(func(n *option.Node, size int64) {
			if size < 1 || size > largestMaxResponse {
				n.Errorf("max_response must be between 1 and %d bytes", largestMaxResponse)
			}
		})
	requireResultOption = option.Switch("require_result").
				Doc("Count every response as an outage unless it has status 200 and a result.")

	table = option.NewTable(urlOption, authorizeURLOption, secretOption, tlsoption.CAFile, tlsoption.CertFile,
		tlsoption.KeyFile, tlsoption.AllowPlaintext, maxResponseOption, requireResultOption).Check(checkSettings).
		Preflight(preflight)
)

func checkSettings(n *option.Node, s *option.Settings) {
	if !s.Has("url") && !s.Has("authorize_url") {
		n.Errorf(`"url" is required, or "authorize_url" for an entry that only authorizes`)
	}
	if s.Has("url") {
		checkURL(n, s, urlOption.Get(s), "passwords")
	}
	if s.Has("authorize_url") {
		checkURL(n, s, authorizeURLOption.Get(s), "decisions on access")
	}
}

func checkURL(n *option.Node, s *option.Settings, url, carried string) {
	u := tlsoption.CheckURL(n, s, url, carried)
	if u != nil && u.User != nil && s.Has("secret") {
		n.Errorf("set either secret or a user in the URL")
	}
}
