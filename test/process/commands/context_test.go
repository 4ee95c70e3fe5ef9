//go:build integration

package commands

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

type contextFields = map[string]any

// withContext returns a command whose user has the context "prod", and has selected it for the nats command.
func withContext(t *testing.T, fields contextFields, args ...string) command {
	t.Helper()
	all := contextFields{ // the nats command writes every field
		"description": "Production", "url": "", "socks_proxy": "", "token": "", "user": "", "password": "",
		"creds": "", "nkey": "", "cert": "", "key": "", "ca": "", "nsc": "", "jetstream_domain": "",
		"jetstream_api_prefix": "", "jetstream_event_prefix": "", "inbox_prefix": "", "user_jwt": "", "user_seed": "",
		"color_scheme": "red", "tls_first": false, "windows_cert_store": "", "windows_cert_match_by": "",
		"windows_cert_match": "", "windows_ca_certs_match": nil,
	}
	maps.Copy(all, fields)
	home := t.TempDir()
	text := succeeded(json.MarshalIndent(all, "", "  "))(t)
	for _, err := range []error{
		os.MkdirAll(filepath.Join(home, "nats", "context"), 0o700),
		os.WriteFile(filepath.Join(home, "nats", "context", "prod.json"), text, 0o600),
		os.WriteFile(filepath.Join(home, "nats", "context.txt"), []byte("prod"), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return command{args: args, env: []string{"XDG_CONFIG_HOME=" + home}}
}

func (c command) withEnv(env ...string) command {
	c.env = append(c.env, env...)
	return c
}

func pubInContext(t *testing.T, fields contextFields, args ...string) command {
	t.Helper()
	return withContext(t, fields, append([]string{"pub", "--context", "prod", "subject", "hello"}, args...)...)
}

func TestContextLogsIn(t *testing.T) {
	t.Parallel()
	pair := succeeded(nkeys.CreateUser())(t)
	seed := file(t, "seed", string(succeeded(pair.Seed())(t)))
	url := server.Start(t, server.Options{Config: `authorization { users: [
		{ user: ann, password: "s3cr3t:$word" }, { nkey: ` + succeeded(pair.PublicKey())(t) + ` }
	] }`}).URL("")
	tokenURL := server.Start(t, server.Options{Config: `authorization { token: s3cr3t }`}).URL("")
	for name, fields := range map[string]contextFields{
		"password":             {"url": url, "user": "ann", "password": "s3cr3t:$word"},
		"password in a file":   {"url": url, "user": "ann", "password": "file://" + file(t, "p", "s3cr3t:$word\r\n")},
		"password in variable": {"url": url, "user": "ann", "password": "env://PW"},
		"nkey":                 {"url": url, "nkey": seed},
		"nkey below variable":  {"url": url, "nkey": "file://$KEYS/seed"},
		"token":                {"url": tokenURL, "token": "s3cr3t"},
	} {
		t.Run(name, func(t *testing.T) {
			pubInContext(t, fields).withEnv("PW=s3cr3t:$word", "KEYS="+filepath.Dir(seed)).run(t).expect(t, succeeds)
		})
	}
}

func TestContextLogsInWithAJWT(t *testing.T) {
	t.Parallel()
	public := func(pair nkeys.KeyPair) string { return succeeded(pair.PublicKey())(t) }
	operator, account := succeeded(nkeys.CreateOperator())(t), succeeded(nkeys.CreateAccount())(t)
	user := succeeded(nkeys.CreateUser())(t)
	url := server.Start(t, server.Options{Config: fmt.Sprintf(
		"operator: %q, resolver: MEMORY, resolver_preload { %s: %q }",
		succeeded(jwt.NewOperatorClaims(public(operator)).Encode(operator))(t), public(account),
		succeeded(jwt.NewAccountClaims(public(account)).Encode(operator))(t))}).URL("")
	claims := jwt.NewUserClaims(public(user))
	token, seed := succeeded(claims.Encode(account))(t), succeeded(user.Seed())(t)
	creds := file(t, "user.creds", string(succeeded(jwt.FormatUserConfig(token, seed))(t)))
	claims.BearerToken = true
	for _, fields := range []contextFields{
		{"url": url, "creds": creds},
		{"url": url, "user_jwt": token, "user_seed": string(seed)},
		{"url": url, "user_jwt": succeeded(claims.Encode(account))(t)},
	} {
		pubInContext(t, fields).run(t).expect(t, succeeds)
	}
}

func TestFlagsOutrankAContextWhichOutranksVariables(t *testing.T) {
	t.Parallel()
	url := server.Start(t, server.Options{Config: `authorization { user: ann, password: right }`}).URL("")
	nowhere := "nats://" + freeport.Addr(t)
	good := contextFields{"url": url, "user": "ann", "password": "right"}
	pubInContext(t, good).withEnv("NATS_URL="+nowhere, "NATS_USER=bob", "NATS_PASSWORD=wrong", "NATS_CA=/none").
		run(t).expect(t, succeeds)
	pubInContext(t, good, "-s", nowhere).withEnv("NATS_URL="+nowhere).run(t).expect(t, fails, nowhere)
	pubInContext(t, good, "--password", "wrong").run(t).expect(t, fails, "Authorization Violation")
	pubInContext(t, contextFields{"url": url, "user": "ann"}).withEnv("NATS_PASSWORD=right").run(t).expect(t, succeeds)
	pubInContext(t, contextFields{"url": url, "creds": "op://vault/item"}, "--user", "ann", "--password", "right").
		run(t).expect(t, succeeds)
	// Another user does not get the password of the context's user.
	pubInContext(t, contextFields{"url": url, "user": "bob", "password": "right"}, "--user", "ann").
		run(t).expect(t, fails, "Authorization Violation")
	withContext(t, good, "pub", "-s", url, "subject", "hello").withEnv("NATS_CONTEXT=prod").
		run(t).expect(t, fails, "Authorization Violation")
}

func TestFlagsReplaceTheLoginsInTheURLsOfAContext(t *testing.T) {
	t.Parallel()
	url := server.Start(t, server.Options{Config: `authorization { user: ann, password: "r,i@ght" }`}).URL("")
	_, address, _ := strings.Cut(url, "://")
	as := func(login string) contextFields {
		return contextFields{"url": "nats://" + login + "@" + address + ", " + login + "@" + address}
	}
	pubInContext(t, as("ann:r%2Ci%40ght")).run(t).expect(t, succeeds)
	pubInContext(t, as("bob:wrong"), "--user", "ann", "--password", "r,i@ght").run(t).expect(t, succeeds)
	pubInContext(t, as("ann:wrong"), "--password", "r,i@ght").run(t).expect(t, succeeds)
	for _, flag := range []string{"--user", "--token", "--password"} {
		pubInContext(t, as("ann:r%2Ci%40ght"), flag, "other").run(t).expect(t, fails, "Authorization Violation")
	}
}

func TestPasswordWithoutAUserIsReported(t *testing.T) {
	t.Parallel()
	const advice = "--password needs a user"
	url := server.Start(t, server.Options{Config: `authorization { token: right }`}).URL("")
	pub := []string{"pub", "-s", url, "subject", "hello"}
	fields := contextFields{"url": url, "token": "right"}
	pubInContext(t, fields, "--password", "pw").run(t).expect(t, misused, advice)
	withContext(t, fields, append(pub, "--password", "pw")...).run(t).expect(t, fails, advice)
	withContext(t, fields, append(pub, "--password", "pw", "--token", "right")...).run(t).expect(t, succeeds, advice)
	withContext(t, fields, append(pub, "--token", "right")...).withEnv("NATS_PASSWORD=pw").run(t).expect(t, succeeds)
}

func TestContextSetsUpTLS(t *testing.T) {
	t.Parallel()
	authority := certstest.NewAuthority(t, "root")
	pair := authority.Issue(t, certstest.Localhost())
	s := server.Start(t, server.Options{Config: fmt.Sprintf(
		"tls { %s, ca_file: %q, verify: true, handshake_first: true }", pair.Fields(), authority.File)})
	pubInContext(t, contextFields{
		"url": s.URL(""), "cert": pair.CertFile, "key": pair.KeyFile, "ca": authority.File, "tls_first": true,
	}).run(t).expect(t, succeeds)
}

// startSOCKSProxy returns the address of a SOCKS5 proxy that takes every connection to one target, and counts them.
func startSOCKSProxy(t *testing.T, target string) (address string, connections *atomic.Int32) {
	listener := succeeded(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { listener.Close() })
	connections = new(atomic.Int32)
	serve := func(client net.Conn) {
		defer client.Close()
		_, _ = io.CopyN(io.Discard, client, 3) // the version and one method
		_, _ = client.Write([]byte{5, 0})
		_, _ = io.CopyN(io.Discard, client, 10) // a request for an IPv4 address
		upstream, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		defer upstream.Close()
		connections.Add(1)
		_, _ = client.Write([]byte{5, 0, 0, 1, 0, 0, 0, 0, 0, 0})
		go func() { _, _ = io.Copy(client, upstream) }()
		_, _ = io.Copy(upstream, client)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go serve(client)
		}
	}()
	return listener.Addr().String(), connections
}

func TestContextConnectsThroughItsProxyWithItsInbox(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	nc := natsgo.Connect(t, s.URL(""))
	succeeded(nc.Subscribe("inbox", func(m *nats.Msg) { _ = m.Respond([]byte(m.Reply)) }))(t)
	natsgo.Flush(t, nc)
	proxy, connections := startSOCKSProxy(t, s.Addr())
	fields := contextFields{"url": s.URL(""), "socks_proxy": "socks5://" + proxy, "inbox_prefix": "_ANN"}
	withContext(t, fields, "request", "--context", "prod", "inbox", "x").run(t).expect(t, succeeds, "_ANN.")
	if connections.Load() != 1 {
		t.Errorf("the proxy has had %d connections", connections.Load())
	}
}

func TestContextIsRefusedIfAFieldCannotBeApplied(t *testing.T) {
	t.Parallel()
	url := server.Start(t, server.Options{}).URL("")
	for want, fields := range map[string]contextFields{
		"nsc":                {"nsc": "nsc://op/acc/user"},
		"creds":              {"creds": "data:;base64,s3cr3t"},
		"password":           {"user": "ann", "password": "op://vault/s3cr3t"},
		"no user":            {"password": "s3cr3t"},
		"is not set":         {"token": "env://UNSET_s3cr3t"},
		"user_seed":          {"user_seed": "s3cr3t"},
		"user_jwt":           {"user_jwt": "s3cr3t", "creds": "user.creds"},
		"cert and key":       {"cert": "cert.pem"},
		"ca":                 {"ca": "$UNSET_VARIABLE"},
		"windows_cert_store": {"windows_cert_store": "user"},
		"socks_proxy":        {"socks_proxy": "http://ann:s3cr3t@" + freeport.Addr(t)},
		"inbox_prefix":       {"inbox_prefix": "a.>"},
		"tls_first":          {"tls_first": "s3cr3t"},
		"future_field":       {"future_field": "s3cr3t"},
	} {
		fields["url"] = url
		r := pubInContext(t, fields).run(t).expect(t, fails, `context "prod"`, want)
		if strings.Contains(r.stderr, "s3cr3t") {
			t.Errorf("a secret is shown: %s", r.stderr)
		}
	}
	withContext(t, nil, "pub", "--context", "prd", "a", "b").run(t).expect(t, fails, `context "prd"`, "prod")
	withContext(t, nil, "pub", "--context", "", "a", "b").run(t).expect(t, misused, "--context")
}

func TestCommandThatNeedsNoContextWorksWithOne(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Args: web.AnyPort})
	fields := contextFields{"url": "nats://" + freeport.Addr(t)}
	for _, args := range [][]string{
		{"explain", "orders", "--monitor", web.Of(s, t).URL()},
		{"test", file(t, "keep.js", "export default () => {}"), "--message", "orders", "--subjects", "orders"},
	} {
		words := append([]string{"plugin"}, append(args, "--context", "prod")...)
		withContext(t, fields, words...).run(t).expect(t, succeeds, "--context has no effect")
	}
}

func TestContextChoosesTheServerOfAnOperatorsCommand(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `system_account: SYS
		accounts { SYS { users: [{ user: sys, password: p }] } }`})
	fields := contextFields{"url": s.URL(""), "user": "sys", "password": "p"}
	withContext(t, fields, "doctor", "--context", "prod").withEnv("TRELLIS_ADMIN_SOCKET=/none").
		run(t).expect(t, succeeds)
	for _, args := range [][]string{{"doctor"}, {"config", "reload"}, {"plugin", "remove", "mask"}} {
		for _, local := range []string{"-c", "--socket"} {
			withContext(t, fields, append(args, "--context", "prod", local, "local")...).
				run(t).expect(t, misused, "--context cannot be combined")
		}
	}
	r := withContext(t, contextFields{"url": "nats://" + freeport.Addr(t)}, "config", "reload", "--context", "prod").
		run(t).expect(t, fails)
	if strings.Contains(r.stderr, " -c ") {
		t.Errorf("the hint leads to another server: %s", r.stderr)
	}
}

func TestContextChoosesTheJetStreamDomain(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: data, domain: hub }"})
	js := succeeded(natsgo.Connect(t, s.URL("")).JetStream())(t)
	succeeded(js.AddStream(&nats.StreamConfig{Name: "S"}))(t)
	succeeded(js.Publish("S", nil))(t) // a replay of no message fails
	script := file(t, "keep.js", "export default () => {}")
	for _, args := range [][]string{
		{"store", "declare-lost", "--stream", "S", "--context", "prod"},
		{"plugin", "test", script, "--replay", "S", "--subjects", "S", "--context", "prod"},
	} {
		for code, all := range map[int][]contextFields{
			succeeds: {{"jetstream_domain": "hub"}, {"jetstream_api_prefix": "$JS.hub.API"}},
			fails:    {{"jetstream_domain": "other"}, {"jetstream_api_prefix": "other.API"}},
		} {
			for _, fields := range all {
				fields["url"] = s.URL("")
				withContext(t, fields, args...).run(t).expect(t, code)
			}
		}
	}
}

func TestMigrationTakesAContextForASide(t *testing.T) {
	t.Parallel()
	const config = "jetstream { store_dir: data }, authorization { user: ann, password: p }"
	old, next := server.Start(t, server.Options{Config: config}), server.Start(t, server.Options{Config: config})
	js := succeeded(natsgo.Connect(t, old.URL("ann:p")).JetStream())(t)
	succeeded(js.AddStream(&nats.StreamConfig{Name: "ORDERS"}))(t)
	fields := contextFields{"url": old.URL(""), "user": "ann", "password": "p"}
	args := []string{"migrate", "plan", "--from-context", "prod", "--to", next.URL("ann:p")}
	withContext(t, fields, args...).run(t).expect(t, succeeds, "ORDERS")
	withContext(t, fields, append(args, "--from", old.URL(""))...).run(t).expect(t, misused, "--from-context")
	fields["jetstream_domain"] = "hub"
	withContext(t, fields, args...).run(t).expect(t, fails, "jetstream_domain")
}
