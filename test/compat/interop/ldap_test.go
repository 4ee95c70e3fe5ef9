//go:build integration

package interop

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/wire"
)

func directoryLogin(user, password string) string {
	return fmt.Sprintf(`"user":%q,"pass":%q`, user, password)
}

func expectLoginRefused(t *testing.T, s *server.Server, user, password string) {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(directoryLogin(user, password)))
	c.ExpectFatal("Authorization Violation")
}

// ldapExample is a documented configuration for a local directory.
func ldapExample(t *testing.T, heading string, d *sso.Directory, replacements ...string) string {
	t.Helper()
	local := strconv.Quote(d.CAFile) + `, server_timeout: "30s"`
	return sso.Example(t, heading, append(replacements, `"ldap-ca.pem"`, local)...) + "authorization { timeout: 30 }\n"
}

func TestLDAPGroupsGiveAccountAndPermissions(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	config := ldapExample(t, "Search, then bind", d, "ldaps://ldap.example.com", d.TLSURL)
	s := server.Start(t, server.Options{
		Config: config, Args: []string{"-DV"}, Env: []string{"LDAP_PASSWORD=" + sso.ServicePassword},
	})
	alice := wire.Ready(t, s.Addr(), directoryLogin("alice", "alice-password"))
	s.WaitFor(`"OPS/user:alice"`)
	bob := wire.Ready(t, s.Addr(), directoryLogin("BOB", "bob-password"))
	bob.Send("SUB _INBOX.user-bob.1 1\r\nPUB orders.sales.new 0\r\n\r\n")
	bob.Sync()
	bob.Send("PUB orders.r.d.new 0\r\n\r\n")
	bob.ExpectErr(`Permissions Violation for Publish to "orders.r.d.new"`)
	expectLoginRefused(t, s, "alice", "")
	expectLoginRefused(t, s, "alice", "bob-password")
	expectLoginRefused(t, s, "carol", "carol-password")

	d.RemoveMember("staff", "bob")
	s.Reload(config)
	bob.ExpectFatal("Authorization Violation")
	alice.Sync()

	s.Reload(strings.Replace(config, `"8h"`, `"1s"`, 1))
	alice.ExpectFatal("User Authentication Expired")
	s.Stop()
	if strings.Contains(s.Stderr(), "-password") {
		t.Errorf("the log shows a password:\n%s", s.Stderr())
	}
}

func TestLDAPOutageLocksOutOnlyItsUsers(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	d.Stop()
	config := ldapExample(t, "Direct bind", d, "ldap://ldap.example.com", d.URL)
	s := server.Start(t, server.Options{Config: config, Env: []string{"BACKUP_PASSWORD=local"}})
	local := wire.Ready(t, s.Addr(), directoryLogin("backup", "local"))
	early := wire.Open(t, s.Addr())
	early.Send(wire.Login(directoryLogin("bob", "bob-password")))
	early.ExpectFatal("Authentication Unavailable")
	s.WaitForAt("ERR", "authenticator ldap: "+d.URL)

	d.Start()
	bob := wire.Ready(t, s.Addr(), directoryLogin("bob", "bob-password"))
	d.Stop()
	bob.Sync()
	s.Reload(config)
	s.WaitForAt("WRN", "Cannot authenticate 1 connections again")
	bob.Sync()
	local.Sync()
}

func TestMQTTClientsLogInByTokenOrDirectoryInOneChain(t *testing.T) {
	t.Parallel()
	requireTools(t, "mosquitto_pub")
	i, d, port := sso.StartIssuer(t), sso.StartDirectory(t), freeport.Port(t)
	server.Start(t, server.Options{Config: fmt.Sprintf(`
		jetstream { store_dir: data }
		mqtt { listen: "127.0.0.1:%d" }
		authorization { timeout: 30 }
		auth: [
			{ driver: oidc, config { issuer: %q, ca_file: %q, audience: trellis, rules: [{}] } }
			{ driver: ldap, cache: "30s", config { url: %q, server_timeout: "30s", rules: [{}]
				user_dn: "uid={{user()}},ou=people,dc=example,dc=com" } }
		]`, port, i.URL, i.CAFile, d.URL)})
	for password, want := range map[string]bool{
		i.Token(nil): true, i.Token(sso.Claims{"aud": "other"}): false, "bob-password": true, "wrong": false,
	} {
		out, err := boundedCommand(t, "mosquitto_pub", "-h", "127.0.0.1", "-p", strconv.Itoa(port), "-V", "5",
			"-u", "bob", "-P", password, "-t", "a", "-m", "b").CombinedOutput()
		if (err == nil) != want {
			t.Errorf("password %.20q: error %v\n%s", password, err, out)
		}
	}
}
