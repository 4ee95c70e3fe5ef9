//go:build integration

package auth

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// authority signs the certificates of a test's server and clients.
type authority struct{ *certstest.Authority }

func newAuthority(t *testing.T) authority { return authority{certstest.NewAuthority(t, "root")} }

// block is a tls block that trusts the authority's clients.
func (a authority) block(t *testing.T, fields ...string) string {
	t.Helper()
	pair := a.Issue(t, certstest.Localhost())
	return fmt.Sprintf("tls { %s, ca_file: %q\n%s }\n", pair.Fields(), a.File, strings.Join(fields, "\n"))
}

// mapping starts a server that takes users from certificates. Each of the names is a user, in an account of
// its own.
func (a authority) mapping(t *testing.T, names ...string) *server.Server {
	t.Helper()
	var accounts []string
	for i, name := range names {
		accounts = append(accounts, fmt.Sprintf("A%d { users: [ {user: %s} ] }", i, quoted(name)))
	}
	return start(t, a.block(t, "verify_and_map: true")+"accounts { "+strings.Join(accounts, "\n")+" }\n")
}

// quoted writes a text as the configuration language does.
func quoted(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}

// user returns which of the names a client with this certificate is, "" when it is none of them.
func (a authority) user(t *testing.T, leaf certstest.Leaf, names ...string) string {
	t.Helper()
	c := wire.OpenSecure(t, a.mapping(t, names...).Addr(), a.Client(a.Issue(t, leaf)))
	c.Send(wire.Login(`"protocol":1`), "PING\r\n")
	if first := c.Next(); first != "PONG\r\n" {
		if first != wire.Err(notAuthorized) {
			t.Errorf("got %q", first)
		}
		return ""
	}
	var i int
	name, _ := c.ExpectInfo()["remote_account"].(string)
	if _, err := fmt.Sscanf(name, "A%d", &i); err != nil {
		t.Fatalf("account is %q", name)
	}
	return names[i]
}

func TestTLSMapping(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	t.Run("spec 03 #25 certificate names are tried in order", func(t *testing.T) {
		t.Parallel()
		everything := certstest.Leaf{
			Subject: []string{"CN=www", "OU=Users", "DC=example", "DC=com"},
			Emails:  []string{"one@example.com", "two@example.com"},
			DNS:     []string{"one.example.com", "two.example.com"},
			URIs:    []string{"spiffe://one", "spiffe://two"},
		}
		order := []string{
			"one@example.com", "two@example.com", "one.example.com", "two.example.com", "spiffe://one", "spiffe://two",
			"CN=www,OU=Users,DC=example,DC=com", "DC=com,DC=example,OU=Users,CN=www", "CN=www,OU=Users",
		}
		for i, want := range order {
			if got := a.user(t, everything, order[i:]...); got != want {
				t.Errorf("is %q among %q", got, order[i:])
			}
		}
		if got := a.user(t, certstest.Leaf{Addresses: []string{"10.0.0.1"}}, "10.0.0.1"); got != "" {
			t.Errorf("an address selects %q", got)
		}
	})
	www := []string{"CN=www", "OU=Eng", "O=Org", "ST=CA", "C=US"}
	jdoe := []string{"CN=jdoe", "OU=Users", "DC=example", "DC=com"}
	multi := []string{"OU=Users+CN=multi", "DC=com"}
	titled := []string{"TITLE=Boss", "SERIALNUMBER=1", "CN=www"}
	for _, line := range []struct {
		name    string
		vectors []vector
	}{
		{"spec 03 #26 DN matches in either order", []vector{
			{www, "CN=www,OU=Eng,O=Org,ST=CA,C=US", true},
			{www, "C=US,ST=CA,O=Org,OU=Eng,CN=www", true},
			{www, "cn=www, ou=Eng, o=Org, st=CA, c=US", true},
			{www, "CN=WWW,OU=Eng,O=Org,ST=CA,C=US", false},
			{www, "www", false},
			{jdoe, "CN=jdoe,OU=Users,DC=example,DC=com", true},
			{jdoe, "DC=com,DC=example,OU=Users,CN=jdoe", true},
			{jdoe, "CN=jdoe,OU=Users,DC=com,DC=example", true},
			{[]string{"CN=Doe, John", "O=A;B"}, `CN=Doe\, John,O=A\;B`, true},
			{[]string{"CN=x"}, `CN=#78`, false},
		}},
		{"spec 03 #27 partial DN does not match", []vector{
			{www, "CN=www,O=Org", false},
			{www, "CN=www,OU=Eng,O=Org,ST=CA,C=US,L=Here", false},
			{jdoe, "CN=jdoe,OU=Users", true}, // the subject as text, without DC
			{jdoe, "CN=jdoe,OU=Users,DC=example", false},
		}},
		{"spec 03 #28 multi-valued RDN matches in any order", []vector{
			{multi, "CN=multi+OU=Users,DC=com", true},
			{multi, "DC=com,CN=multi+OU=Users", true},
			{multi, "CN=multi,OU=Users,DC=com", true}, // the subject as text, with DC
			{[]string{"CN=multi", "OU=Users", "DC=com"}, "CN=multi+OU=Users,DC=com", false},
		}},
		{"spec 03 #29 unknown attributes disable DN matching", []vector{
			{titled, "SERIALNUMBER=1,CN=www", true},
			{titled, "CN=www,SERIALNUMBER=1", false},
			{titled, "TITLE=Boss,SERIALNUMBER=1,CN=www", false},
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			for _, v := range line.vectors {
				want := ""
				if v.match {
					want = v.user
				}
				if got := a.user(t, certstest.Named(v.subject...), "somebody", v.user); got != want {
					t.Errorf("subject %q among %q is %q", v.subject, v.user, got)
				}
			}
		})
	}
}

// vector says whether a certificate with a subject is a user.
type vector struct {
	subject []string
	user    string
	match   bool
}

func TestTLSMappingAndConnect(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	users := `authorization { users: [ {user: "CN=free"}, {user: "CN=locked", password: secret}, {user: derek, password: other} ] }`
	free, locked := a.Client(a.Issue(t, certstest.Named("CN=free"))), a.Client(a.Issue(t, certstest.Named("CN=locked")))
	enters := func(s *server.Server, as *tls.Config, members ...string) bool {
		c := wire.OpenSecure(t, s.Addr(), as)
		c.Send(wire.Login(members...), "PING\r\n")
		return c.Next() == "PONG\r\n"
	}
	t.Run("spec 03 #30 mapped user ignores the CONNECT name", func(t *testing.T) {
		s := start(t, a.block(t, "verify_and_map: true")+users)
		for _, test := range []struct {
			as      *tls.Config
			members string
			enters  bool
		}{
			{free, `"user":""`, true},
			{free, `"user":"derek"`, true},
			{free, password("derek", "other"), false},
			{free, `"pass":"secret"`, false},
			{locked, `"user":""`, false},
			{locked, `"pass":"secret"`, true},
			{locked, password("derek", "secret"), true},
			{locked, password("derek", "other"), false},
		} {
			if got := enters(s, test.as, test.members); got != test.enters {
				t.Errorf("CONNECT with %s enters: %v", test.members, got)
			}
		}
	})
}

func TestTLSAndAuthentication(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	t.Run("spec 03 #32 missing or unpinned certificate fails the handshake", func(t *testing.T) {
		const (
			closed   = "Client connection closed: TLS Handshake Failure"
			unpinned = "TLS handshake error: certificate not pinned"
		)
		pinned, other := a.Issue(t, certstest.Named("CN=pinned")), a.Issue(t, certstest.Named("CN=other"))
		debug := func(fields string) *server.Server { return start(t, "debug: true\n"+a.block(t, fields)) }
		for _, fields := range []string{"verify: true", "verify_and_map: true"} {
			s := debug(fields)
			_ = wire.Open(t, s.Addr()).ExpectRefusal(a.Client(nil))
			s.WaitForAt("ERR", "TLS handshake error: tls: client didn't provide a certificate")
			s.WaitForAt("DBG", closed)
		}
		s := debug(fmt.Sprintf("verify: true, pinned_certs: [ %q ]", strings.ToUpper(pinned.Pin())))
		wire.ReadySecure(t, s.Addr(), a.Client(pinned))
		_ = wire.Open(t, s.Addr()).ExpectRefusal(a.Client(other))
		s.WaitForAt("ERR", unpinned)
		s.WaitForAt("DBG", closed)
		s = debug(fmt.Sprintf("pinned_certs: [ %q ]", pinned.Pin()))
		_ = wire.Open(t, s.Addr()).ExpectRefusal(a.Client(pinned))
		s.WaitForAt("ERR", unpinned)
	})
}
