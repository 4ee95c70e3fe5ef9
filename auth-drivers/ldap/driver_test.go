package ldap

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Members of settings.
const (
	direct     = `"user_dn": "uid={{user()}},ou=people,dc=example,dc=com"`
	userSearch = `"user_search": {"base": "ou=people,dc=example,dc=com",
		"filter": "(|(uid={{user()}})(mail={{user()}}))"}`
	byMember  = `"group_search": {"base": "ou=groups,dc=example,dc=com", "filter": "(member={{dn()}})"}`
	service   = `"bind_dn": "` + sso.ServiceDN + `", "bind_password": "` + sso.ServicePassword + `"`
	patient   = `"server_timeout": "30s"`
	everyUser = `"rules": [{}]`
	byGroup   = `"rules": [
		{"groups": "CN=Operators, ou=groups,dc=example,dc=com", "account": "OPS"},
		{"groups": ["cn=none,dc=com", "cn=staff,ou=groups,dc=example,dc=com"], "account": "APP",
		 "permissions": {"publish": "{{attribute(departmentnumber)}}.{{user()}}"}}]`
)

func settings(members ...string) string { return "{" + strings.Join(members, ", ") + "}" }

func member(name, value string) string { return fmt.Sprintf("%q: %q", name, value) }

func login(user, password string) auth.Attempt { return auth.Attempt{User: user, Password: password} }

func identity(user, rdn, account string, publish ...string) *auth.Identity {
	id := &auth.Identity{User: user, Renamed: true, Key: rdn + ",ou=people,dc=example,dc=com", Account: account}
	if publish != nil {
		id.Permissions = &auth.Permissions{Publish: auth.Subjects{Allow: publish}}
	}
	return id
}

// TestConformance is not parallel, because the suite counts goroutines.
func TestConformance(t *testing.T) {
	d := sso.StartDirectory(t)
	if err := d.Admin().UnauthenticatedBind("uid=alice,ou=people,dc=example,dc=com"); err != nil {
		t.Fatalf("the directory should allow a bind with an empty password: %v", err)
	}
	alice := identity("alice", "uid=alice", "OPS")
	common := []authtest.Case{
		{Name: "first rule", Attempt: login("alice", "alice-password"), Outcome: auth.Accept, Identity: alice},
		{
			Name: "name as the directory spells it", Attempt: login(" BOB", "bob-password"), Outcome: auth.Accept,
			Identity: identity("bob", "uid=bob", "APP", "sales.bob", "r%2Ed.bob"),
		},
		{
			Name: "special characters", Attempt: login("*.> (x),y", "odd-password"), Outcome: auth.Accept,
			Identity: identity("*.> (x),y", `uid=*.\3E (x)\2Cy`, "APP", "%3E.%2A%2E%3E%20%28x%29%2Cy"),
		},
		{Name: "group of the same name elsewhere", Attempt: login("carol", "carol-password"), Outcome: auth.Reject},
		{Name: "unknown user", Attempt: login("mallory", "alice-password"), Outcome: auth.NotMine},
		{Name: "empty password", Attempt: login("alice", ""), Outcome: auth.NotMine},
		{Name: "NUL as password", Attempt: login("alice", "\x00"), Outcome: auth.NotMine},
		{Name: "empty name", Attempt: login("", "alice-password"), Outcome: auth.NotMine},
		{Name: "wildcard", Attempt: login("ali*", "alice-password"), Outcome: auth.NotMine},
		{Name: "filter injection", Attempt: login("x)(cn=Alice", "alice-password"), Outcome: auth.NotMine},
		{Name: "DN injection", Attempt: login("twin,ou=guests", "twin-password"), Outcome: auth.NotMine},
		{Name: "hex escape", Attempt: login(`\61lice`, "alice-password"), Outcome: auth.NotMine},
	}
	for name, suite := range map[string]authtest.Suite{
		"direct bind": {
			Settings: settings(member("url", d.URL), patient, direct, byGroup),
			Cases: []authtest.Case{
				{Name: "wrong password", Attempt: login("alice", "bob-password"), Outcome: auth.NotMine},
			},
		},
		"search then bind": {
			Settings: settings(member("url", d.URL), patient, service, userSearch, byMember, byGroup),
			Cases: []authtest.Case{
				{Name: "wrong password", Attempt: login("alice", "bob-password"), Outcome: auth.Reject},
				{Name: "ambiguous name", Attempt: login("twin", "twin-password"), Outcome: auth.Reject},
				{
					Name: "by mail", Attempt: login("alice@example.com", "alice-password"),
					Outcome: auth.Accept, Identity: alice,
				},
			},
		},
	} {
		suite.Driver, suite.Cases = Driver{}, append(suite.Cases, common...)
		suite.Invalid = map[string]string{
			"nothing":         `{}`,
			"missing CA file": settings(member("url", d.TLSURL), member("ca_file", "missing"), direct, everyUser),
		}
		t.Run(name, func(t *testing.T) { authtest.Run(t, suite) })
		t.Run(name+" as a process", func(t *testing.T) {
			testsize.FullOnly(t)
			suite.Driver = runtimes.Process(t).Auth
			authtest.Run(t, suite)
		})
	}
}

func TestSettingsAreCheckedWithoutOpening(t *testing.T) {
	t.Parallel()
	secure, plain := member("url", "ldaps://ldap.invalid"), member("url", "ldap://ldap.invalid")
	const mixed = `"url": ["ldaps://a.invalid", "ldap://b.invalid"]`
	filter := func(text string) string { return `"user_search": {"base": "dc=com", "filter": "` + text + `"}` }
	for text, want := range map[string]string{
		settings(plain, direct, everyUser):                                       "unencrypted",
		settings(mixed, direct, everyUser):                                       "b.invalid unencrypted",
		settings(plain, direct, everyUser, `"start_tls": true`):                  "",
		settings(plain, direct, everyUser, `"allow_plaintext": true`):            "",
		settings(member("url", "ldap.invalid:389"), direct, everyUser):           "expected ldaps://",
		settings(member("url", "ldaps://u:p@ldap.invalid"), direct, everyUser):   "only a host",
		settings(secure, everyUser):                                              "either user_dn or user_search",
		settings(secure, direct, userSearch, everyUser):                          "either user_dn or user_search",
		settings(secure, direct, everyUser, member("bind_dn", "cn=a")):           "set together",
		settings(secure, everyUser, member("user_dn", "uid=a,dc=com")):           "must contain {{user()}}",
		settings(secure, everyUser, member("user_dn", "{{user()}}@corp")):        "must follow an attribute",
		settings(secure, everyUser, filter("(uid=%s)")):                          "must contain {{user()}}",
		settings(secure, everyUser, filter("(uid={{dn()}})")):                    "unknown placeholder",
		settings(secure, everyUser, filter("(&(uid={{user()}})({{user()}}=a))")): "must follow an attribute",
		settings(secure, everyUser, filter("(&(uid={{user()}})")):                "Filter Compile Error",
		settings(secure, direct, `"rules": [{"groups": "staff"}]`):               "is not a DN",
		settings(secure, direct, `"rules": [{"groups": []}]`):                    "must not be empty",
	} {
		_, err := conformance.Settings(t, table, text)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

// expect logs in as alice. want is part of the error, or empty if she is accepted.
func expect(ctx context.Context, t *testing.T, a auth.Authenticator, want string) {
	t.Helper()
	v, err := a.Authenticate(ctx, new(login("alice", "alice-password")))
	if (v.Outcome == auth.Accept) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v (%s), error %v; want %q", v.Outcome, v.Detail, err, want)
	}
}

func TestConnectionsAndTheirFailures(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	otherCA, _ := sso.Certificate(t)
	plain, secure, startTLS := member("url", d.URL), member("url", d.TLSURL), `"start_tls": true`
	trusted, untrusted := member("ca_file", d.CAFile), member("ca_file", otherCA)
	down := "ldap://" + freeport.Addr(t)
	for name, c := range map[string]struct {
		members []string
		want    string
	}{
		"ldaps":              {[]string{secure, trusted, direct}, ""},
		"StartTLS":           {[]string{plain, startTLS, trusted, direct}, ""},
		"anonymous search":   {[]string{plain, userSearch}, ""},
		"second replica":     {[]string{fmt.Sprintf(`"url": [%q, %q]`, down, d.URL), direct}, ""},
		"down":               {[]string{member("url", down), direct}, "dial tcp"},
		"ldaps untrusted":    {[]string{secure, untrusted, direct}, "unknown authority"},
		"StartTLS untrusted": {[]string{plain, startTLS, untrusted, direct}, "unknown authority"},
		"other host name": {
			[]string{strings.Replace(secure, "127.0.0.1", "localhost", 1), trusted, direct},
			"wanted to match localhost",
		},
		"wrong service password": {
			[]string{plain, userSearch, member("bind_dn", sso.ServiceDN), member("bind_password", "wrong")},
			"bind as bind_dn: Invalid Credentials",
		},
		"unreadable groups": {[]string{plain, direct, byMember}, "group_search: No Such Object"},
	} {
		t.Run(name, func(t *testing.T) {
			a, _ := authtest.Open(t, Driver{}, settings(append(c.members, patient, everyUser)...))
			expect(t.Context(), t, a, c.want)
		})
	}
}

// silentServer accepts connections and never answers. It reports each connection that has sent something.
func silentServer(t *testing.T) (address string, requests <-chan struct{}) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	received := make(chan struct{}, 16)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				if _, err := conn.Read(make([]byte, 1)); err == nil {
					received <- struct{}{}
				}
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}()
	return l.Addr().String(), received
}

func TestProbeNeedsAnAnswerAndNoLogin(t *testing.T) {
	t.Parallel()
	silent, _ := silentServer(t)
	wrongLogin := []string{userSearch, everyUser, member("bind_dn", sso.ServiceDN), member("bind_password", "wrong")}
	for name, c := range map[string]struct {
		url, timeout  string
		isUnreachable bool
	}{
		"answers": {sso.StartDirectory(t).URL, patient, false},
		"down":    {"ldap://" + freeport.Addr(t), patient, true},
		"silent":  {"ldap://" + silent, member("server_timeout", "100ms"), true},
	} {
		a, _ := authtest.Open(t, Driver{}, settings(append(wrongLogin, member("url", c.url), c.timeout)...))
		err := a.(*authenticator).Probe(t.Context(), false)
		if (err != nil) != c.isUnreachable || outage.IsUnreachable(err) != c.isUnreachable {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestSilentDirectoryTimesOut(t *testing.T) {
	t.Parallel()
	address, _ := silentServer(t)
	plain := member("url", "ldap://"+address)
	for _, url := range []string{plain, plain + `, "start_tls": true`, member("url", "ldaps://"+address)} {
		a, _ := authtest.Open(t, Driver{}, settings(url, direct, everyUser, member("server_timeout", "20ms")))
		expect(t.Context(), t, a, "no response in time")
	}
}

func TestLoginsWaitForAConnectionAndThenAvoidTheSilentReplica(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	address, requests := silentServer(t)
	a, _ := authtest.Open(t, Driver{}, settings(fmt.Sprintf(`"url": ["ldap://%s", %q]`, address, d.URL),
		direct, everyUser, member("server_timeout", "1h"), `"max_connections": 1`))
	first, abandon := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		expect(first, t, a, "no response in time")
	}()
	<-requests
	second, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	expect(second, t, a, "waiting for a directory connection")
	abandon()
	<-ended
	expect(t.Context(), t, a, "")
}

// checkEscaping requires that a login name is exactly one value in a DN and in a filter.
func checkEscaping(t interface{ Fatalf(string, ...any) }, name string) {
	if !bindable(name, "password") {
		return
	}
	dn, err := ldap.ParseDN(userDN("uid={{user()}},dc=com", name))
	if err != nil || len(dn.RDNs) != 2 || len(dn.RDNs[0].Attributes) != 1 || dn.RDNs[0].Attributes[0].Value != name {
		t.Fatalf("%q gives the DN %v, error %v", name, dn, err)
	}
	text := (&search{filter: "(uid={{user()}})"}).request(name, "cn=other", nil, 1).Filter
	filter, err := ldap.CompileFilter(text)
	if err != nil || filter.Tag != ldap.FilterEqualityMatch || filter.Children[1].Data.String() != name {
		t.Fatalf("%q gives the filter %s, error %v", name, text, err)
	}
}

func TestLoginNameStaysOneValue(t *testing.T) {
	t.Parallel()
	parts := rapid.SampledFrom(append(strings.Split(`aé ,+=#;"<>\*()&|`, ""), `\2a`, dnPlaceholder))
	proptest.Check(t, func(t *rapid.T) { checkEscaping(t, strings.Join(rapid.SliceOf(parts).Draw(t, "name"), "")) })
}

func FuzzLoginName(f *testing.F) {
	f.Add(`*)(uid=a,ou=b\ `)
	f.Fuzz(func(t *testing.T, name string) { checkEscaping(t, name) })
}

func TestAPasswordThatMustBeChangedIsRejected(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	d.ResetPassword("alice")
	for _, lookup := range []string{direct, direct + "," + service, userSearch + "," + service} {
		a, _ := authtest.Open(t, Driver{}, settings(member("url", d.URL), patient, lookup, everyUser))
		verdict, err := a.Authenticate(t.Context(), new(login("alice", "alice-password")))
		if verdict.Outcome != auth.Reject || !strings.Contains(verdict.Detail, "only for changing it") {
			t.Errorf("%s: %+v, %v", lookup, verdict, err)
		}
	}
}
