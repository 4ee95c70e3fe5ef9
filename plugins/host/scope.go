package host

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/accountname"
)

// scope is the set of accounts into which a driver may accept users: those in only or, if only is empty, all accounts
// but except and those of templates. The zero scope allows all accounts.
type scope struct {
	only   []string
	except string
	templateNames
}

// templateNames tells the names that belong to account templates.
type templateNames struct {
	patterns   accountname.Patterns
	configured map[string]bool // the accounts that match a pattern, but are written out
}

func templateNamesOf(o *config.Options) templateNames {
	t := templateNames{patterns: o.AccountPatterns(), configured: make(map[string]bool)}
	for _, a := range o.Accounts {
		if a.Template == "" && t.patterns.Of(a.Name) != "" {
			t.configured[a.Name] = true
		}
	}
	return t
}

func (s scope) allows(account string) bool {
	account = accountOrDefault(account)
	if pattern := s.patterns.Of(account); pattern != "" {
		if slices.Contains(s.only, pattern) {
			return accountname.Check(account) == nil
		}
		if !s.configured[account] {
			return false
		}
	}
	if len(s.only) > 0 {
		return slices.Contains(s.only, account)
	}
	return account != s.except
}

// refusal completes a sentence that says why the scope does not allow an account.
func (s scope) refusal(account string) string {
	pattern := s.patterns.Of(account)
	switch {
	case pattern == "" || s.configured[account]:
		return "is not among its accounts"
	case slices.Contains(s.only, pattern):
		return fmt.Sprintf("is no valid name: %v", accountname.Check(account))
	}
	return fmt.Sprintf("is not among its accounts: they must list the pattern %q", pattern)
}

func (s scope) equal(other scope) bool {
	return slices.Equal(s.only, other.only) && s.except == other.except &&
		slices.Equal(s.patterns, other.patterns) && maps.Equal(s.configured, other.configured)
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
