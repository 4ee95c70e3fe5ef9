package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/nats-io/nats.go"
)

// shopAccount is the account that all tenants import from. It has the bench's user.
const shopAccount = `SHOP {
  jetstream: enabled
  users: [{ user: ` + benchUser + `, password: ` + benchPassword + ` }]
  exports: [{ service: "orders.*.>", account_token_position: 2 }, { stream: "news.*.>", account_token_position: 2 }]
}
`

// tenantBody is the body of a tenant's account.
const tenantBody = `jetstream { max_file: 100MB }
  imports: [
    { service: { account: SHOP, subject: "orders.{{account()}}.>" }, to: "orders.>" }
    { stream: { account: SHOP, subject: "news.{{account()}}.>" }, to: "news.>" }
  ]
`

func tenantName(i int) string { return fmt.Sprint("c-", i) }

// authChain sends the tenants' logins to the suite's web service. options are further ones of that entry.
func (s tenantSuite) authChain(options string) string {
	return fmt.Sprintf("auth: [{ driver: userpass }, { driver: http, config: { url: %q }, %s }]\n", s.service, options)
}

// templated returns the accounts and logins of a server whose tenants come from a template.
func (s tenantSuite) templated() string {
	const format = "accounts {\n%s}\naccount_templates { customer {\n  match: \"c-*\"\n  max_accounts: %d\n  %s} }\n"
	most := s.tenants + probeBatches*probeCalls
	return fmt.Sprintf(format, shopAccount, most, tenantBody) + s.authChain(`accounts: ["c-*"]`)
}

// configured returns the accounts and logins of a server whose file lists all tenants.
func (s tenantSuite) configured() string {
	var text strings.Builder
	for i := range s.tenants {
		name := tenantName(i)
		fmt.Fprintf(&text, "%q {\n  %s}\n", name, strings.ReplaceAll(tenantBody, "{{account()}}", name))
	}
	return "accounts {\n" + shopAccount + text.String() + "}\n" + s.authChain("")
}

// serveTenant accepts every user into the account of the same name.
func serveTenant(w http.ResponseWriter, r *http.Request) {
	var attempt struct{ User string }
	if json.NewDecoder(r.Body).Decode(&attempt) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	fmt.Fprintf(w, `{"user": %q, "account": %[1]q}`, attempt.User)
}

// A tenantSite is a server whose tenants have one connection each.
type tenantSite struct {
	site
	tenants []rawConn
}

// openSite starts a server with the given accounts and logins.
func (s tenantSuite) openSite(ctx context.Context, accounts string) (*tenantSite, error) {
	// A raw connection answers no PING.
	const rest = "ping_interval: \"1h\"\nauthorization { timeout: 60 }\nno_auth_user: " + benchUser + "\n"
	p := s.program
	p.open = true // leaves out the usual accounts; the probe for readiness is then the no_auth_user
	p.streams = new(keeping)
	p.startTimeout = scaleTimeout
	p.more = []byte(accounts + rest)
	server, err := startServer(ctx, p, s.dir)
	if err != nil {
		return nil, err
	}
	server.addr.open = false
	return &tenantSite{site: site{ctx: ctx, server: server, window: s.window}}, nil
}

// logIn connects a tenant that has not logged in before, and subscribes it to its imported stream.
func (t *tenantSite) logIn() error {
	name := tenantName(len(t.tenants))
	conn, err := dialRaw(t.server.addr.as(name))
	if err == nil {
		t.tenants = append(t.tenants, conn)
		err = conn.confirm([]byte("SUB news.> 1\r\n"))
	}
	if err != nil {
		return fmt.Errorf("tenant %s: %w\n%s", name, err, t.server.logTail())
	}
	return nil
}

// fill logs tenants in until count are connected, and checks the imports of the last.
func (t *tenantSite) fill(count int) error {
	for len(t.tenants) < count {
		if err := t.logIn(); err != nil {
			return err
		}
	}
	return t.checkImports(tenantName(count - 1))
}

// checkImports places an order as a tenant, and waits for the shop's news of it.
func (t *tenantSite) checkImports(name string) error {
	shop, err := dialNats(t.server.addr)
	if err != nil {
		return err
	}
	defer shop.conn.Close()
	tenant, err := dialNats(t.server.addr.as(name))
	if err != nil {
		return err
	}
	defer tenant.conn.Close()
	_, orderErr := shop.conn.Subscribe("orders."+name+".new", func(*nats.Msg) {
		_ = shop.conn.Publish("news."+name+".placed", nil) // the wait below fails without it
	})
	news, newsErr := tenant.conn.SubscribeSync("news.placed")
	err = errors.Join(orderErr, newsErr, shop.conn.Flush(), tenant.conn.Publish("orders.new", nil))
	if err == nil {
		_, err = news.NextMsg(readyWithin)
	}
	if err != nil {
		return fmt.Errorf("the imports of tenant %s: %w", name, err)
	}
	return nil
}

// privateMemory returns the server's private memory in MiB.
func (t *tenantSite) privateMemory() (float64, error) {
	_, private, err := residentMemory(t.server.pid)
	return private / (1 << 20), err
}

func (t *tenantSite) disconnect() {
	for _, conn := range t.tenants {
		conn.close()
	}
	t.tenants = nil
}

func (t *tenantSite) close() {
	t.disconnect()
	t.server.stop()
}
