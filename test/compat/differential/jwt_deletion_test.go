package differential

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestDeletedAccountsLeaveNoSubscriptions(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		r, site := realm.New(t), freeport.Addr(t)
		s := server.Start(t, server.Options{Program: program, Config: r.Config(deletingResolver, r.System) +
			fmt.Sprintf("http: %q, jetstream { store_dir: store }", site)})
		sys := natsgo.Connect(t, s.URL(""), r.System.User().Option())
		use := func(a *realm.Account) {
			eventually(t, func() error { return pushAccount(t, sys, a) })
			nc := natsgo.Connect(t, s.URL(""), a.User().Option())
			defer nc.Close()
			awaitResponse(t, nc, apiPrefix+"STREAM.CREATE.S", `{"name":"S"}`, `"config"`)
			awaitResponse(t, nc, "S", "", `"seq"`)
		}
		subscriptions := func() int {
			page := decode([]byte(pageOf(t, "http://"+site+"/subsz")))
			n, _ := strconv.Atoi(fmt.Sprint(field(page, "num_subscriptions")))
			return n
		}
		const accounts = 10
		var a *realm.Account
		before := subscriptions()
		for range accounts {
			a = accountWithStreams(r, "deleted")
			use(a)
			deleteAccount(t, sys, r, a)
		}
		eventually(t, func() error { // the system account gains subscriptions for the responses to the first requests
			if added := subscriptions() - before; before == 0 || added >= accounts/2 {
				return fmt.Errorf("%d subscriptions were added to %d", added, before)
			}
			return nil
		})
		eventually(t, func() error { // only a JWT of a later second restores the account
			a.Claims.Name += "+"
			return pushAccount(t, sys, a)
		})
		use(a)
	})
}
