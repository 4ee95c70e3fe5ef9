package session

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/sdk/auth"
)

// NewNonce replaces the challenge that the client may sign, and returns it.
func (c *Conn) NewNonce() []byte {
	var raw [11]byte // 15 characters
	rand.Read(raw[:])
	c.login.nonce = base64.RawURLEncoding.AppendEncode(nil, raw[:])
	return c.login.nonce
}

// Reauthenticate replaces the credentials of an established connection by others for the same account. Unlike
// Authenticate, it keeps the subscriptions that are still permitted. On failure it closes the connection and reports
// false. It blocks.
func (c *Conn) Reauthenticate(a auth.Attempt) bool {
	l, m := &c.login, c.manager
	a.ID, a.Type, a.Remote, a.TLS, a.Nonce = c.ID(), c.connType, c.Remote(), l.tlsState(), l.nonce
	a.Name, a.Proxy = l.attempt.Name, l.attempt.Proxy
	l.attempt = &a
	for repeated := false; !c.IsClosed(); repeated = true {
		began, g := m.authChanges.latest(), l.current()
		attempt, check := a, m.leases.Login()
		attempt.Recheck = repeated
		verdict, err := m.authenticate(check, &attempt, c.EffectiveLogin())
		if err != nil {
			l.fail(verdict, err)
			return false
		}
		id := verdict.Identity
		if verdict.Outcome != auth.Accept || id == nil || cmp.Or(id.Account, account.Default) != g.account.Name() {
			l.reject(verdict)
			return false
		}
		l.regrantAs(g, &a, id)
		if l.current().attempt == &a && !began.laterOneSelects(id) {
			m.leases.Begin(c.holder(id), check)
			break
		}
	}
	return !c.IsClosed()
}
