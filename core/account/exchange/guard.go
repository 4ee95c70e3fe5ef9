package exchange

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
)

// Guard defines the valid tokens of a private export.
type Guard struct {
	// Signers are the keys that may sign tokens.
	Signers []string
	// Revoked maps an importing account, or EveryAccount, to a time. Tokens issued up to that time are revoked.
	Revoked map[string]time.Time
}

// EveryAccount revokes the tokens of all importers.
const EveryAccount = "*"

// Token lets one account import from a private export.
type Token struct {
	Signer  string
	Subject string // the import's subject must be a subset of it
	Issued  time.Time
}

// admits reports whether an import has a valid token.
func (g *Guard) admits(importer string, i *Import) bool {
	t := i.Token
	return t != nil && slices.Contains(g.Signers, t.Signer) && subject.SubsetOf(i.Subject, t.Subject) &&
		!g.revoked(importer, t) && !g.revoked(EveryAccount, t)
}

func (g *Guard) revoked(account string, t *Token) bool {
	until, ok := g.Revoked[account]
	return ok && !t.Issued.After(until)
}
