package node

import (
	"cmp"
	"context"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/sdk/auth"
)

// loginHoldTimeout bounds how long the components together may delay a login.
const loginHoldTimeout = 10 * time.Second

// holdLogin gives the components time to prepare for a login that has been accepted.
func (n *Node) holdLogin(attempt *auth.Attempt, name string) {
	if attempt.Type == auth.InProcess && !n.serving.Load() { // it is a component's, and the start waits for it
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, loginHoldTimeout)
	defer cancel()
	for _, c := range n.components {
		if c.BeforeLogin != nil {
			c.BeforeLogin(ctx, cmp.Or(name, account.Default))
		}
	}
}

// announceAccount tells the components of an account that is not configured.
func (n *Node) announceAccount(name string) {
	for _, c := range n.components {
		if c.AccountChanged != nil {
			c.AccountChanged(name)
		}
	}
}
