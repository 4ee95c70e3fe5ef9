package node

import (
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
)

// ineffectiveSettings returns a line for each setting that the rest of the configuration leaves without effect.
func ineffectiveSettings(o *config.Options) []string {
	lines := unusedTemplates(o)
	if d := o.Deployments; d != nil && d.MaxCPU != 0 && len(d.Accounts) == 0 {
		lines = append(lines, fmt.Sprintf("%s: deployments: max_cpu has no effect, because accounts lists no tenant",
			o.Pos("deployments")))
	}
	if j := o.JetStream; j != nil && j.TPM != nil {
		lines = append(lines, fmt.Sprintf("%s: jetstream: tpm has no effect and encrypts nothing; only key does",
			o.Pos("jetstream")))
	}
	for _, warning := range o.EmptyValues {
		lines = append(lines, warning.String())
	}
	for _, weakness := range configured.Weaknesses(o) {
		lines = append(lines, weakness.String())
	}
	lines = append(lines, unusableURLs(o)...)
	return filetext.Of(o.Written).Lines(lines)
}

// unusableURLs returns a line for each URL of another server that seems to lack the "@" after its password.
func unusableURLs(o *config.Options) (lines []string) {
	check := func(block, owner string, urls []*url.URL) {
		for i, u := range urls {
			if redact.HasHiddenHost(u) {
				lines = append(lines, fmt.Sprintf(`%s: %s: URL %d of %s will never connect, because it has no "@" `+
					"between the password and the host. Write it as %s://USER:PASSWORD@HOST:PORT",
					o.Pos(block), block, i+1, owner, u.Scheme))
			}
		}
	}
	if o.Cluster != nil {
		check("cluster", "routes", o.Cluster.Routes)
	}
	if o.Gateway != nil {
		for _, remote := range o.Gateway.Remotes {
			check("gateway", fmt.Sprintf("gateway %q", remote.Name), remote.URLs)
		}
	}
	if o.LeafNodes != nil {
		for i, remote := range o.LeafNodes.Remotes {
			check("leafnodes", fmt.Sprint("remote ", i+1), remote.URLs)
		}
	}
	return lines
}

func unusedTemplates(o *config.Options) (lines []string) {
	for _, t := range o.AccountTemplates {
		assigns := func(entry *config.Authenticator) bool { return slices.Contains(entry.Accounts, t.Match) }
		if !slices.ContainsFunc(o.Auth, assigns) {
			lines = append(lines, fmt.Sprintf("%s: template %q: no client can log in, "+
				"because no entry of auth has %q in its accounts", t.Pos, t.Name, t.Match))
		}
	}
	return lines
}

// unusedBudgets returns a line for each budget of an account that does not exist. resolves says whether an
// authenticator defines accounts.
func unusedBudgets(o *config.Options, resolves bool) (lines []string) {
	if o.Budgets == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(o.Budgets.Accounts)) {
		if err := transformcheck.Account(o, resolves, name); err != nil {
			lines = append(lines, fmt.Sprintf("%s: budgets: accounts: %v", o.Pos("budgets"), err))
		}
	}
	return lines
}
