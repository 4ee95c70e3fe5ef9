//go:build integration

package commands

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// expectWeaknesses starts a server, and looks for texts in its log, in -t and in doctor.
func expectWeaknesses(t *testing.T, config string, texts ...string) *singleServer {
	s := &singleServer{t: t, options: server.Options{Dir: t.TempDir(), Config: "admin_socket: admin\n" + config}}
	s.start()
	s.check(os.WriteFile(s.Path("own.conf"), []byte(s.options.Config), 0o600))
	for _, text := range texts {
		s.WaitFor(text)
	}
	s.run("-t").expect(t, succeeds, texts...)
	s.run("doctor").expect(t, succeeds, texts[0])
	return s
}

func TestRemedyForAnUnexpandedKeyKeepsTheData(t *testing.T) {
	t.Parallel()
	const variable = "KEY_OF_THIS_SERVERS_STORED_DATA"
	for previous, config := range map[string]string{
		"prev_key": `jetstream { store_dir: data, key: %s }`,
		"previous": `jetstream { store_dir: data }, storage { main { ` + fileStore + `, seal { key: %s } } }`,
	} {
		const literal, reference = `"$${` + variable + `}"`, `"${` + variable + `}"`
		expanding := "expand_variables: true\n" + config
		s := &singleServer{t: t, options: server.Options{Dir: t.TempDir(), Config: fmt.Sprintf(expanding, literal)}}
		s.start()
		succeeded(s.js.AddStream(&nats.StreamConfig{Name: "S"}))(t)
		succeeded(s.js.Publish("S", []byte("precious")))(t)
		s.Stop()
		s.check(os.WriteFile(s.Path("own.conf"), fmt.Appendf(nil, config, reference), 0o600))
		for _, command := range []string{"-t", "doctor"} {
			r := s.run(command).expect(t, fails, "is not expanded", previous)
			if strings.Contains(r.stdout+r.stderr, "KEY_OF") {
				t.Errorf("%s shows the secret", command)
			}
		}
		s.options.Env = []string{variable + "=" + strings.Repeat("real", 10)}
		for _, remedy := range []string{", " + previous + ": " + literal, ""} {
			s.options.Config = fmt.Sprintf(expanding, reference+remedy)
			succeeded(s.start().GetMsg("S", 1))(t)
			s.Stop()
		}
	}
}

func TestOnlyAFileThatLacksAProtectionIsRefused(t *testing.T) {
	t.Parallel()
	const (
		guest = `host: 127.0.0.1, no_auth_user: a, websocket { port: 8080, no_tls: true }
			authorization { users: [%s] }`
		denies   = `authorization { users: [{ user: a, password: a, permissions { publish { deny: [%s] } } }] }`
		template = `account_templates { t { match: "t-*", %s } }
			auth: [{ driver: userpass, config { users: [
				{ user: a, password: a, account: t-1, permissions { allow_responses: false } }] } }]`
	)
	script := fmt.Sprintf("script: %q", file(t, "mask.js", "export default () => {}"))
	for text, isRefused := range map[string]bool{
		fmt.Sprintf(guest, `{ user: a, password: a }`):                                       true,
		fmt.Sprintf(guest, `{ user: a, password: a, allowed_connection_types: [STANDARD] }`): false,
		fmt.Sprintf(denies, `"b.>", "a/#"`):                                                  true,
		fmt.Sprintf(denies, `">", "a/#"`):                                                    false,
		fmt.Sprintf(template, `default_permissions { publish: a }`):                          true,
		fmt.Sprintf(template, ""):                                                            false,

		`transforms: [{ name: m, on: publish, subjects: a, ` + script + `, config { host: "10.0.0.5" } }]`: false,
	} {
		want := succeeds
		if isRefused {
			want = fails
		}
		run(t, "-t", "-c", file(t, "c.conf", text)).expect(t, want)
	}
}

func TestUserThatCannotLogInGetsAWarning(t *testing.T) {
	t.Parallel()
	pair := certstest.NewAuthority(t, "root").Issue(t, certstest.Localhost())
	s := expectWeaknesses(t, fmt.Sprintf(`no_auth_user: guest
		websocket { listen: "127.0.0.1:-1", tls { cert_file: %q, key_file: %q, verify_and_map: true } }
		authorization { users: [
			{user: bare, clients: [STANDARD]}, {user: meant, pass: "", clients: [STANDARD]}, {user: mapped}
			{user: guest, clients: [STANDARD]}, {user: odd, pass: "a${b"}
		] }`, pair.CertFile, pair.KeyFile), `user "bare"`)
	if n := strings.Count(s.Stderr(), "cannot log in"); n != 1 {
		t.Errorf("%d warnings of users", n)
	}
}

func TestProtectionAmongAPluginsSettingsIsRefused(t *testing.T) {
	t.Parallel()
	script := file(t, "mask.js", "export default () => {}")
	top := fmt.Sprintf("[[transforms]]\nname = 'mask'\non = 'publish'\nsubjects = 'a'\nscript = '%s'\n", script)
	const complaint = `is a setting of transform "mask" here, and does not protect the server`
	for appended, isRefused := range map[string]bool{
		"authorization = { user = 'a', password = 'SECRET' }":              true,
		"[transforms.config.deep]\nauthorization.token = 'SECRET'":         true,
		"accounts = { A = { users = [{ user = 'a', password = 'b' }] } }":  true,
		"tls = { cert_file = 'a.pem', key_file = 'b.pem', verify = true }": true,
		"auth = [{ driver = 'token', config = { token = 'SECRET' } }]":     true,
		"include = 'auth.toml'":                              true,
		"listen = '127.0.0.1:4222'":                          true,
		"authorization = { user = 'a', pasword = 'SECRET' }": true,
		"include = ['card']\nhost = 'shop.example.com'":      false,
		"operator = 'operator.jwt'":                          true,
		"accounts = ['A']\ntls = true\nauthorization = { type = 'object' }\noperator = '+'\nauth = 'basic'": false,
	} {
		r := run(t, "-t", "-c", file(t, "c.toml", top+"[transforms.config]\n"+appended))
		if isRefused {
			r.expect(t, fails, complaint)
		} else {
			r.expect(t, succeeds)
		}
		if strings.Contains(r.stderr, complaint) != isRefused || strings.Contains(r.stderr, "SECRET") {
			t.Errorf("%s: %s", appended, r.stderr)
		}
	}
	expectWeaknesses(t, fmt.Sprintf(`authorization { users: [{ user: a, password: b }] }, no_auth_user: a
		transforms: [{ name: mask, on: publish, subjects: a, script: %q, config { authorization { token: SECRET } } }]`,
		script), complaint)
}

func TestConfigCheckAndDoctorNameWhatIsOftenMeant(t *testing.T) {
	t.Parallel()
	const config = `admin_socket: admin, client_events: connect, system_account: SYS
		accounts { SYS {}, APP { users: [{ user: a, password: b }] } }
		cluster { name: c, listen: "127.0.0.1:-1" }, gateway { name: c, listen: "127.0.0.1:-1" }`
	s := server.Start(t, server.Options{Config: config})
	for _, command := range [][]string{
		{"config", "check", s.Path("server.conf")}, {"doctor", "--socket", s.Path("admin")},
	} {
		r := run(t, command...).expect(t, succeeds, "client_events", "all users are in other accounts")
		if n := strings.Count(r.stdout+r.stderr, "has a port without a login"); n != 2 {
			t.Errorf("%s names %d ports", command[0], n)
		}
	}
}

func TestInsecureTLSOfPeersGetsTheWarningsOfNATSServer(t *testing.T) {
	t.Parallel()
	pair := certstest.NewAuthority(t, "root").Issue(t, certstest.Localhost())
	const sentence = "TLS certificate chain and hostname of solicited %s will not be verified"
	expectWeaknesses(t, fmt.Sprintf(`system_account: SYS, accounts { SYS {} }
		cluster { name: c, listen: "127.0.0.1:-1", tls { %[1]s } }
		gateway { name: c, listen: "127.0.0.1:-1", tls { %[1]s } }
		leafnodes { remotes: [{ url: "tls://%[2]s", tls { insecure: true } }] }`,
		pair.Fields()+", insecure: true", freeport.Addr(t)),
		fmt.Sprintf(sentence, "routes"), fmt.Sprintf(sentence, "gateways"),
		fmt.Sprintf(sentence, "leafnodes")+". DO NOT USE IN PRODUCTION!")
}

func TestDoctorNotesATenantInWhichEveryUserMayDeploy(t *testing.T) {
	t.Parallel()
	const config = `admin_socket: admin, jetstream { store_dir: js }, deployments { accounts: [APP, OTHER] }
		accounts {
			APP { users: [{ user: ci, password: p }, { user: app, password: p, %s }] }
			OTHER { users: [{ user: a, password: p, permissions { publish: ">" } }, { user: b, password: p }],
				default_permissions { publish: "orders.>" } }
		}`
	s := server.Start(t, server.Options{Config: fmt.Sprintf(config, "")})
	note := run(t, "doctor", "--socket", s.Path("admin")).expect(t, succeeds, `account "APP"`, "every user").stdout
	s.Reload(fmt.Sprintf(config, quoted(t, note, "permissions")[0]))
	note += run(t, "doctor", "--socket", s.Path("admin")).expect(t, succeeds).stdout
	if strings.Count(note, "every user") != 1 {
		t.Errorf("before and after the remedy: %s", note)
	}
	run(t, "plugin", "remove", "-s", s.URL("app:p"), "mask").expect(t, fails, "Use a user who may publish to")
}
