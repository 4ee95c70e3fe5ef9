//go:build integration

package commands

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/mysqldsn"
	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// typos returns a connection string with each of its separators left out or replaced. The colon before a password
// stays: without it, the password is a user's name.
func typos(text string) (all []string) {
	for i, c := range text {
		if !strings.ContainsRune(":/@?&= ()", c) || strings.HasPrefix(text[i:], ":SEC") {
			continue
		}
		for _, other := range []string{"", ";", " ", "/", "?"} {
			all = append(all, text[:i]+other+text[i+1:])
		}
	}
	return all
}

func TestMistypedConnectionStringShowsNoPassword(t *testing.T) {
	t.Parallel()
	shownByPostgres := func(dsn string) string {
		c, err := pgdsn.Parse(dsn)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(c.Host, c.User, c.Database, slices.Collect(maps.Keys(c.RuntimeParams)), c.RuntimeParams["search_path"])
	}
	shownByMySQL := func(dsn string) string {
		c, err := mysqldsn.Parse(dsn)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(c.Net, c.Addr, c.User, c.DBName, c.Params)
	}
	for text, shown := range map[string]func(string) string{
		"postgres://app:SECRET@db.test:5432/orders?sslmode=disable":          shownByPostgres,
		"postgres://app:SECRET@db.test/orders":                               shownByPostgres,
		"postgres://db.test/orders?user=app&password=SECRET&sslmode=disable": shownByPostgres,
		"host=db.test port=5432 password=SECRET user=app":                    shownByPostgres,
		"host=db.test user=app password=SECRET dbname=orders":                shownByPostgres,
		"host=db.test sslrootcert=system password=SECRET":                    shownByPostgres,
		"host=db.test target_session_attrs=any password=SECRET":              shownByPostgres,
		"host=db.test search_path=a password=SECRET":                         shownByPostgres,
		"app:SECRET@tcp(db.test:3306)/orders?tls=true":                       shownByMySQL,
		"app:SECRET@unix(/run/mysql.sock)/orders":                            shownByMySQL,
	} {
		if strings.Contains(shown(text), "expected") {
			t.Errorf("%s is refused: %s", text, shown(text))
		}
		unescaped := []string{strings.NewReplacer(" ", ";").Replace(strings.Replace(text, " password", ";pwd", 1)), strings.Replace(text, "SECRET", "12/SECRET", 1), strings.Replace(text, "SECRET", "a@SECRET", 1)}
		for _, mistyped := range append(typos(text), unescaped...) {
			if strings.Contains(shown(mistyped), "SECRET") {
				t.Errorf("%s shows: %s", mistyped, shown(mistyped))
			}
		}
	}
}

func TestServerStartsWithAPeersURLThatLacksItsAtSignAndShowsNoPassword(t *testing.T) {
	t.Parallel()
	const url = "nats://app:SECRETlocalhost:1"
	const listen = `listen: "127.0.0.1:-1"`
	for name, o := range map[string]server.Options{
		"route":   {Config: `cluster { name: c, ` + listen + `, routes: ["` + url + `"] }`},
		"flag":    {Config: `cluster { name: c, ` + listen + ` }`, Args: []string{"--routes", url}},
		"gateway": {Config: `gateway { name: a, ` + listen + `, gateways: [{ name: b, url: "` + url + `" }] }`},
		"remotes": {Config: `leafnodes { remotes: [{ url: "` + url + `" }, { url: "` + url + `2" }] }`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checked := run(t, "-t", "-c", file(t, "c.conf", o.Config)).expect(t, succeeds)
			o.Args = append(o.Args, "-DV")
			s := server.Start(t, o)
			s.WaitForAt("WRN", `no "@" between the password and the host`)
			s.WaitForAt("ERR", "url-without-at-sign")
			natsgo.Connect(t, s.URL(""))
			if output := checked.stdout + checked.stderr + s.Stderr(); strings.Contains(output, "SECRET") {
				t.Error(output)
			}
		})
	}
}

func TestURLWithoutItsAtSignIsRefusedAndShowsNoPassword(t *testing.T) {
	t.Parallel()
	refused := func(config string) {
		checked := run(t, "config", "check", file(t, "c.conf", config))
		if output := checked.stdout + checked.stderr; checked.code != fails || strings.Contains(output, "SECRET") {
			t.Errorf("%s: %s", config, output)
		}
	}
	refused(`cluster { name: c, port: -1, routes: ["nats://app:SECRETlocalhost"] }`)
	refused(`gateway { name: a, port: -1, gateways: [{ name: b, url: "nats://app:SECRETlocalhost" }] }`)
	refused(`leafnodes { remotes: [{ url: "nats://app:SECRETlocalhost" }] }`)
	for _, template := range []string{
		`leafnodes { remotes: [{ url: "ws://127.0.0.1:1", proxy { url: "http://%s" } }] }`,
		`auth: [{ driver: http, config { url: "https://%s/login" } }]`,
		`auth: [{ driver: ldap, config { url: "ldaps://%s", user_dn: "uid={{user()}}" } }]`,
		`auth: [{ driver: oidc, config { issuer: "https://%s", audience: a, rules: [{}] } }]`,
		`storage { s { driver: tiered, keep_local: 1GB, local { driver: file, dir: a },
			objects { driver: s3, bucket: old, endpoint: "https://%s" } } }`,
	} {
		for _, rest := range []string{"app:SECRETlocalhost", "app:SECRETlocalhost:1"} {
			refused(fmt.Sprintf(template, rest))
		}
	}
}
