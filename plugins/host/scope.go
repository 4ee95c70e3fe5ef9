package host

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
)

// scope is the set of accounts into which a driver may accept users: those in only or, if only is empty, all accounts
// but except. The zero scope allows all accounts.
type scope struct {
	only   []string
	except string
}

func (s scope) allows(account string) bool {
	account = accountOrDefault(account)
	if len(s.only) > 0 {
		return slices.Contains(s.only, account)
	}
	return account != s.except
}

func (s scope) equal(other scope) bool {
	return slices.Equal(s.only, other.only) && s.except == other.except
}

// accountOrDefault returns account, or the default account if it is empty.
func accountOrDefault(account string) string {
	if account == "" {
		return config.DefaultAccount
	}
	return account
}

func systemAccount(o *config.Options) string {
	if o.System.Account == "" {
		return config.SystemAccount
	}
	return o.System.Account
}
