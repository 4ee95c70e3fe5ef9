package exchange

import (
	"encoding/base64"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nkeys"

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
	Signer  string // a public key, or the JWT of a post-quantum token
	Subject string // the import's subject must be a subset of it
	Issued  time.Time

	// verified spares the signature's verification, since a change of any account resolves the imports of all.
	verified atomic.Pointer[verification]
}

// verification is the result of checking a token's signature with the keys of a guard.
type verification struct {
	by      *Guard
	isValid bool
}

// admits reports whether an import has a valid token.
func (g *Guard) admits(importer string, i *Import) bool {
	t := i.Token
	return t != nil && subject.SubsetOf(i.Subject, t.Subject) &&
		!g.revoked(importer, t) && !g.revoked(EveryAccount, t) && g.signed(t)
}

// signed reports whether one of the signers has signed a token.
func (g *Guard) signed(t *Token) bool {
	content, encoded, isJWT := strings.CutLast(t.Signer, ".")
	if !isJWT {
		return slices.Contains(g.Signers, t.Signer)
	}
	last := t.verified.Load()
	if last == nil || last.by != g {
		last = &verification{g, g.verify(content, encoded)}
		t.verified.Store(last)
	}
	return last.isValid
}

func (g *Guard) verify(content, encodedSignature string) bool {
	signature, err := base64.RawURLEncoding.DecodeString(encodedSignature)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(g.Signers, func(public string) bool {
		key, err := nkeys.FromPublicKey(public)
		return err == nil && key.Verify([]byte(content), signature) == nil
	})
}

func (g *Guard) revoked(account string, t *Token) bool {
	until, ok := g.Revoked[account]
	return ok && !t.Issued.After(until)
}
