package hostservice

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
)

// elsewhere has the accounts whose buckets may be behind a leaf node connection, each with the prefix of its API.
type elsewhere map[string]string

const apiPrefix = "$JS.API."

func accountsElsewhere(o *config.Options) elsewhere {
	all := make(elsewhere)
	if o.LeafNodes != nil {
		for _, remote := range o.LeafNodes.Remotes {
			all[cmp.Or(remote.Account, config.DefaultAccount)] = apiPrefix
		}
	}
	for account, domain := range o.DefaultJSDomain {
		switch {
		case configured.JetStreamFor(o, account):
		case domain == "":
			all[account] = apiPrefix
		default:
			all[account] = "$JS." + domain + ".API."
		}
	}
	return all
}

// apiOf returns the prefix of an account's API requests, and whether its buckets may be elsewhere.
func (m *Manager) apiOf(account string) (prefix string, isElsewhere bool) {
	if all := m.elsewhere.Load(); all != nil {
		prefix, isElsewhere = (*all)[account]
	}
	return cmp.Or(prefix, apiPrefix), isElsewhere
}

// inDomain returns the subject of an API request in the account's default domain. Mappings apply only to clients.
func (m *Manager) inDomain(account, subject string) string {
	prefix, _ := m.apiOf(account)
	return strings.Replace(subject, apiPrefix, prefix, 1)
}
