//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRefusedLeafNodeIsAmongTheClosedConnections(t *testing.T) {
	const config = `system_account: SYS, accounts {
		SYS { users: [{user: sys, password: p}] }
		A { users: [{user: a, password: p}] }
		FULL { users: [{user: full, password: p}], limits { max_leafnodes: 0 } }
	}`
	for _, test := range []struct{ login, listener, reason string }{
		{"a:wr0ng-word", "", "Authentication Failure"},
		{"a:p", `min_version: "99.0.0"`, "Minimum Version Required"},
		{"full:p", "", "Maximum Account Connections Exceeded"},
	} {
		t.Run(test.reason, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := network(t, nil)
				hub, address := addHub(c, config, test.listener)
				spoke := addSpoke(c, config, remote(test.login+"@"+address, "account: A"))
				sys := hub.Connect(as("sys"))
				poll.Until(t, func() error {
					got := requestText(t, sys, "$SYS.REQ.SERVER."+hub.ID()+".CONNZ", `{"state":1,"auth":true}`)
					if strings.Contains(got, "wr0ng") {
						t.Fatalf("the password is shown: %s", got)
					}
					for _, want := range []string{
						`"kind":"Leafnode"`, `"reason":"` + test.reason + `"`, `"name":"` + spoke.Name + `"`, `"stop":`,
					} {
						if !strings.Contains(got, want) {
							return fmt.Errorf("no %s in %s", want, got)
						}
					}
					return nil
				})
			})
		})
	}
}
