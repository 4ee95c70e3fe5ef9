//go:build integration

package auth

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// folderWith returns a new folder with one file.
func folderWith(t *testing.T, name, text string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestDeletingTheLastIncludedUserAdmitsNobody(t *testing.T) {
	t.Parallel()
	const (
		user    = "user = 'a'\npassword = 'b'\n"
		list    = "users: [{ user: a, password: b }]"
		include = `include? "*.part"`
	)
	for name, test := range map[string]struct{ file, config, part string }{
		"users":          {"", "authorization { users: [" + include + "] }", user},
		"TOML":           {"s.toml", `authorization = { users = [{ "include?" = "*.part" }] }`, user},
		"single user":    {"", "authorization { " + include + " }", user},
		"explicit chain": {"", "auth: [{ driver: userpass }], accounts { A { users: [" + include + "] } }", user},
		"authenticators": {"", "auth: [" + include + "]", "driver: userpass, config { " + list + " }"},
		"accounts beside the system account": {
			"", "accounts { $SYS { users: [{ user: s, password: s }] }, " + include + " }", "A { " + list + " }",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := folderWith(t, "a.part", test.part)
			s := server.Start(t, server.Options{Config: test.config, File: test.file, Dir: dir})
			c := accepted(t, s, password("a", "b"))
			if err := os.Remove(s.Path("a.part")); err != nil {
				t.Fatal(err)
			}
			s.Reload(test.config)
			c.ExpectClosed()
			othersMayLogIn := name == "explicit chain" || strings.Contains(test.config, "$SYS")
			if !othersMayLogIn && !strings.Contains(s.Stderr(), "no client can log in") {
				t.Errorf("no warning of the reload:\n%s", s.Stderr())
			}
			refused(t, s)
			refused(t, s, password("a", "b"))
			s.Write("a.part", test.part)
			s.Reload(test.config)
			accepted(t, s, password("a", "b"))
		})
	}
}

func TestDeletingTheIncludedAuthorizationBlockFailsTheReload(t *testing.T) {
	t.Parallel()
	for file, config := range map[string]string{"s.conf": `include? "*.part"`, "s.toml": `"include?" = "*.part"`} {
		dir := folderWith(t, "a.part", "authorization = { user = 'a', password = 'b' }\n")
		s := server.Start(t, server.Options{Config: config, File: file, Dir: dir})
		s.Write("b.part", "debug = false\n")
		if err := os.Remove(s.Path("a.part")); err != nil {
			t.Fatal(err)
		}
		if line := s.Reload(config); !strings.Contains(line.Text, "a.part is empty or no longer included") {
			t.Errorf("%s: the reload ends with %q", file, line.Text)
		}
		refused(t, s)
		accepted(t, s, password("a", "b"))
	}
}

func TestLeafPortWithoutIncludedUsersAdmitsNobody(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	const config = `leafnodes { listen: %q, authorization { timeout: 50, users: [include? "*.part"] } }`
	startProgram(t, fmt.Sprintf(config, address))
	c := wire.Open(t, address)
	c.Send("CONNECT {}\r\n")
	c.ExpectFatal(notAuthorized)
}

func TestEmptyFlagOrVariableOpensNoServer(t *testing.T) {
	t.Parallel()
	const config = "authorization { token: $E }"
	for _, test := range []struct{ config, flags, want string }{
		{config, "--name=a", `"token" is empty, because $E is`},
		{"", "--auth=", "the flag --auth is empty"},
		{"", "--user=a --pass=", "the flag --pass is empty"},
	} {
		o := server.Options{Config: test.config, Env: []string{"E="}, Args: strings.Fields(test.flags)}
		s := server.Launch(t, o)
		if s.Wait() == 0 || !strings.Contains(s.Stderr(), test.want) {
			t.Errorf("%+v: %s", test, s.Stderr())
		}
	}
	s := server.Start(t, server.Options{Config: config, Env: []string{"E="}, Args: []string{"--auth=t", "--user="}})
	refused(t, s)
}

func TestReloadThatRemovesTheLastUserAdmitsNoOne(t *testing.T) {
	t.Parallel()
	const system = "$SYS { users: [{ user: s, password: s }] }"
	const config = "accounts { A { users: [{ user: a, password: b }] }, " + system + " }"
	for _, without := range []string{"debug: false", "accounts { " + system + " }"} {
		s := start(t, config)
		c := accepted(t, s, password("a", "b"))
		for range 2 {
			s.Reload(without)
			refused(t, s)
			refused(t, s, password("a", "b"))
		}
		c.ExpectClosed()
		s.WaitForAt("WRN", "restart the server to admit everyone")
		s.Reload(config)
		accepted(t, s, password("a", "b"))
	}
}

func TestCertificateUsersNeedOnlyTLSMapInAChain(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "users")
	for _, chain := range []string{"{ driver: tlsmap }", "{ driver: userpass }, { driver: tlsmap }"} {
		s := start(t, fmt.Sprintf(`tls { %s, ca_file: %q, verify_and_map: true, timeout: 50 }, allow_non_tls: true
			authorization { users: [{ user: "CN=a" }] }, auth: [%s]`,
			ca.Issue(t, certstest.Localhost()).Fields(), ca.File, chain))
		wire.ReadySecure(t, s.Addr(), ca.Client(ca.Issue(t, certstest.Named("CN=a"))))
		refused(t, s, password("CN=a", ""))
	}
}

func TestOptionalVerificationRefusesOnlyUntrustedCertificates(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "users")
	own := ca.Issue(t, certstest.Localhost())
	untrusted := certstest.NewAuthority(t, "users").Issue(t, certstest.Named("CN=a"))
	block := fmt.Sprintf("tls { %s, ca_file: %q, timeout: 50, ", own.Fields(), ca.File)
	reloaded := start(t, block+"verify: false }")
	reloaded.Reload(block + "verify: Optional }")
	flagged := server.Start(t, server.Options{Config: block + "}", Args: []string{
		"--tlsverify=optional", "--tlscert", own.CertFile, "--tlskey", own.KeyFile, "--tlscacert", ca.File,
	}})
	for _, s := range []*server.Server{reloaded, flagged} {
		wire.ReadySecure(t, s.Addr(), ca.Client(nil))
		wire.ReadySecure(t, s.Addr(), ca.Client(own))
		wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(untrusted))
	}
	line := reloaded.Reload(block + "verify: optional, verify_and_map: true }")
	if !strings.Contains(line.Text, "cannot combine 'verify: optional'") {
		t.Errorf("the reload ends with %q", line.Text)
	}
}

func TestErrorsOfAStartAndAReloadNameAFileInsteadOfItsText(t *testing.T) {
	t.Parallel()
	const expanding, secret = "expand_variables: true\n", "no/Qz7secret"
	for _, config := range []string{
		`auth: [{ driver: "${file:secret}" }]`,
		`auth: [{ driver: token, config { token: t, source_networks: "${file:secret}" } }]`,
		`operator: "${file:secret}"`,
		`log_file: "${file:secret}"`,
		`pid_file: "${file:secret}"`,
		`no_auth_user: "${file:secret}"`,
	} {
		dir := folderWith(t, "secret", secret)
		failed := server.Launch(t, server.Options{Config: expanding + config, Dir: dir})
		failed.Wait()
		running := server.Start(t, server.Options{Config: expanding, Dir: dir})
		running.Reload(expanding + config)
		for _, output := range []string{failed.Stderr(), running.Stderr()} {
			if strings.Contains(output, "Qz7") || !strings.Contains(output, "${file:") {
				t.Errorf("%s:\n%s", config, output)
			}
		}
	}
}
