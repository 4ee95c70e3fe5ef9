package transforms

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/accountname"
)

// accountRules are what the configuration adds to the meaning of a transform's list of accounts.
type accountRules struct {
	system   string // the system account, which a transform sees only if it names it
	patterns accountname.Patterns
}

func (r accountRules) equal(other accountRules) bool {
	return r.system == other.system && slices.Equal(r.patterns, other.patterns)
}

func coversAccount(t *config.Transform, rules accountRules, account string) bool {
	if len(t.Accounts) == 0 {
		return account != rules.system
	}
	return rules.patterns.Selects(t.Accounts, account)
}
