//go:build integration && unix

package configuration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// as is the members of a CONNECT that log a user in.
func as(user, password string) string { return fmt.Sprintf(`"user":%q,"pass":%q`, user, password) }

// reloaded has the server go over to a configuration, and returns what it logged
// about that.
func reloaded(t *testing.T, s *server.Server, config string) []string {
	t.Helper()
	seen := len(s.Log())
	if line := s.Reload(config); line.Level != "INF" {
		t.Fatalf("reload of\n%s\nlogged %s", config, line.Text)
	}
	var texts []string
	for _, line := range s.Log()[seen:] {
		if strings.HasPrefix(line.Text, "Reload") {
			texts = append(texts, line.Text)
		}
	}
	return texts
}

// stays fails the test unless the server refuses to go over to a configuration and
// says why, beginning with these words.
func stays(t *testing.T, s *server.Server, config, why string) {
	t.Helper()
	line := s.Reload(config)
	if text, failed := strings.CutPrefix(line.Text, "Failed to reload server configuration: "); !failed || line.Level != "ERR" || !strings.HasPrefix(text, why) {
		t.Errorf("reload of\n%s\nlogged %s %q, want %q", config, line.Level, line.Text, why)
	}
}

func TestReloadRefused(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #102 reload needs a configuration file", func(t *testing.T) {
		s := server.Start(t, server.Options{})
		s.Signal(syscall.SIGHUP)
		s.WaitForAt("ERR", "Failed to reload server configuration: can only reload config when a file is provided using -c or --config")
		wire.Ready(t, s.Addr())
	})
	t.Run("spec 02 #103 invalid reload changes nothing", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: "max_payload: 100\nauthorization { users: [ {user: joe, password: s} ] }\n"})
		joe := wire.Ready(t, s.Addr(), as("joe", "s"))
		stays(t, s, "max_payload: 200\na=1# c\n", "Parse error on line 2: '")
		s.WaitForAt("ERR", "(server.conf:2:") // and where in the line
		stays(t, s, "max_payload: 200\nmax_payloat: 200\n", `server.conf:2:1: unknown field "max_payloat"`)
		stays(t, s, "max_payload: 200\nmax_pending: 10\n", "max_payload (200) cannot be higher than max_pending (10)")
		stays(t, s, "max_payload: 200\nno_auth_user: ann\n", `no_auth_user: "ann" present, but users/nkeys are not defined`)
		stays(t, s, "max_payload: 200\ntls { cert_file: no.pem, key_file: no-key.pem }\n", "server.conf:2:1: error parsing X509 certificate/key pair: open no.pem: no such file or directory")
		stays(t, s, "max_payload: 200\ninclude 'no.conf'\n", "error parsing include file 'no.conf', open no.conf: no such file or directory")
		if err := os.Remove(s.Path("server.conf")); err != nil {
			t.Fatal(err)
		}
		s.Signal(syscall.SIGHUP)
		s.WaitForAt("ERR", "Failed to reload server configuration: open server.conf: no such file or directory")
		joe.Send("PUB a 101\r\n")
		joe.ExpectFatal("Maximum Payload Violation")
		wire.Ready(t, s.Addr(), as("joe", "s"))
	})
	t.Run("spec 02 #104 one unsupported change rejects the whole reload", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: "debug: false\n"})
		stays(t, s, "max_payload: 100\nserver_name: other\ndebug: true\nauthorization { token: t }\n", "config reload not supported for ServerName: old=, new=other")
		c := wire.Ready(t, s.Addr())
		if size := c.Info()["max_payload"]; size != 1048576.0 {
			t.Errorf("max_payload is %v", size)
		}
		for _, line := range s.Log() {
			if line.Level == "DBG" || strings.HasPrefix(line.Text, "Reloaded") {
				t.Errorf("logged %s", line.Raw)
			}
		}
	})
}

func TestReloadOptions(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #105 each option is reloaded or refused", func(t *testing.T) {
		t.Run("applied", appliedOptions)
		t.Run("refused", refusedOptions)
	})
}

// appliedOptions goes over to each option and back.
func appliedOptions(t *testing.T) {
	s := server.Start(t, server.Options{Config: "server_name: n\n"})
	for option, want := range map[string]string{
		`client_advertise: "h:1"`:                            "Reload: client_advertise = h:1",
		`server_tags: [a]`:                                   "Reloaded: tags",
		`server_metadata: {a: b}`:                            "Reloaded: metadata",
		`max_connections: 10`:                                "Reloaded: max_connections = 10",
		`max_control_line: 2048`:                             "Reloaded: max_control_line = 2048",
		`max_payload: 2000`:                                  "Reloaded: max_payload = 2000",
		`ping_interval: "10s"`:                               "Reloaded: ping_interval = 10s",
		`ping_max: 5`:                                        "Reloaded: ping_max = 5",
		`write_deadline: "5s"`:                               "Reloaded: write_deadline = 5s",
		`no_fast_producer_stall: true`:                       "Reloaded: fast producers will not be stalled",
		`connect_error_reports: 5`:                           "Reloaded: connect_error_reports = 5",
		`reconnect_error_reports: 5`:                         "Reloaded: reconnect_error_reports = 5",
		`pid_file: "x.pid"`:                                  "Reloaded: pid_file = x.pid",
		`ports_file_dir: "."`:                                "Reloaded: ports_file_dir = .",
		`prof_block_rate: 5`:                                 "Reloaded: prof_block_rate = 5",
		`debug: true`:                                        "Reloaded: debug = true",
		`trace: true`:                                        "Reloaded: trace = true",
		`trace_verbose: true`:                                "Reloaded: trace = true, Reloaded: trace_verbose = true",
		`trace_headers: true`:                                "Reloaded: trace = true, Reloaded: trace_headers = true",
		`logtime: false`:                                     "Reloaded: logtime = false",
		`logtime_utc: true`:                                  "Reloaded: logtime_utc = true",
		`max_traced_msg_len: 5`:                              "Reloaded: max_traced_msg_len = 5",
		`authorization {user: a, password: b}`:               "Reloaded: authorization username, Reloaded: authorization password",
		`authorization {token: b}`:                           "Reloaded: authorization token",
		`authorization {timeout: 5}`:                         "Reloaded: authorization timeout = 5",
		`authorization {users: [{user: a, password: b}]}`:    "",
		`authorization {users: [{nkey: ` + nkeyOf(t) + `}]}`: "Reloaded: authorization nkey users",
		`authorization {default_permissions: {publish: a}}`:  "",
		`accounts {A: {users: [{user: a, password: b}], limits: {}}}`: "",
		`mappings {a: b}`: "",
	} {
		lines := reloaded(t, s, "server_name: n\n"+option+"\n")
		if len(lines) < 3 || lines[0] != "Reloaded: authorization users" || lines[1] != "Reloaded: accounts" ||
			strings.Join(lines[2:len(lines)-1], ", ") != want {
			t.Errorf("%s: logged %q", option, lines)
		}
		if got := wire.Open(t, s.Addr()).Info()["host"]; strings.HasPrefix(option, "client_advertise") && got != "h" {
			t.Errorf("INFO has host %v", got)
		}
		reloaded(t, s, "server_name: n\n")
	}
	if err := os.Remove(s.Path("x.pid")); err != nil {
		t.Error(err)
	}
}

// nkeyOf makes the public nkey of a user.
func nkeyOf(t *testing.T) string {
	t.Helper()
	return realm.NewKey(t, nkeys.CreateUser).Public
}

// refusedOptions tries to go over to each option.
func refusedOptions(t *testing.T) {
	const user = "users: [{user: a, password: b}]"
	servers := make(map[string]*server.Server)
	for _, test := range []struct{ before, option, why string }{
		{"", `listen: "127.0.0.2:-1"`, "Host: old=127.0.0.1, new=127.0.0.2"},
		{"", `host: "127.0.0.2"`, "Host: old=127.0.0.1, new=127.0.0.2"},
		{"", `listen: "127.0.0.1:4999"`, "Port: old=-1, new=4999"},
		{"", `server_name: x`, "ServerName: old=, new=x"},
		{"", `max_subs: 5`, "MaxSubs: old=0, new=5"},
		{"", `max_sub_tokens: 5`, "MaxSubTokens: old=0, new=5"},
		{"", `max_pending: 100MB`, "MaxPending: old=67108864, new=104857600"},
		{"", `max_closed_clients: 5`, "MaxClosedClients: old=10000, new=5"},
		{"", `write_timeout: retry`, "WriteTimeout: old=default, new=retry"},
		{"", `no_header_support: true`, "NoHeaderSupport: old=false, new=true"},
		{"", `disable_sublist_cache: true`, "NoSublistCache: old=false, new=true"},
		{"", `allow_non_tls: true`, "AllowNonTLS: old=false, new=true"},
		{"", `proxy_protocol: true`, "ProxyProtocol: old=false, new=true"},
		{"authorization {user: a, password: b}", `authorization {user: a, password: b, proxy_required: true}`, "ProxyRequired: old=false, new=true"},
		{"", `lame_duck_duration: "40s"`, "LameDuckDuration: old=2m0s, new=40s"},
		{"", `lame_duck_grace_period: "5s"`, "LameDuckGracePeriod: old=10s, new=5s"},
		{"", `http: "127.0.0.1:-1"`, "HTTPHost: old=, new=127.0.0.1"},
		{"", `http_port: -1`, "HTTPPort: old=0, new=-1"},
		{"", `prof_port: -1`, "ProfPort: old=0, new=-1"},
		{"http: \"127.0.0.1:-1\"", `http: "127.0.0.1:-1", http_base_path: /x`, "HTTPBasePath: old=/, new=/x"},
		{"", `log_size_limit: 5`, "LogSizeLimit: old=0, new=5"},
		{"", `log_max_num: 5`, "LogMaxFiles: old=0, new=5"},
		{"authorization {" + user + "}", `authorization {` + user + `}, no_auth_user: a`, "NoAuthUser: old=, new=a"},
		{"accounts {S {}}", `accounts {S {}}, system_account: S`, "SystemAccount: old=, new=S"},
		{"", `no_system_account: true`, "NoSystemAccount: old=false, new=true"},
	} {
		base := "listen: \"127.0.0.1:-1\"\n"
		s := servers[test.before]
		if s == nil {
			s = server.Start(t, server.Options{Listen: "none", Config: base + test.before + "\n"})
			servers[test.before] = s
		}
		stays(t, s, base+test.option+"\n", "config reload not supported for "+test.why)
	}
}

func TestReloadEnds(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #106 reload logs and updates the digest", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: "http: \"127.0.0.1:-1\"\n"})
		before := varz(t, s)
		const next = "http: \"127.0.0.1:-1\"\nmax_payload: 100\n"
		lines := reloaded(t, s, next)
		check := server.Launch(t, server.Options{Listen: "none", Config: next, Args: []string{"-t"}})
		check.Wait()
		_, digest, _ := strings.Cut(check.Stderr(), "is valid (")
		if last := lines[len(lines)-1]; last != "Reloaded server configuration ("+strings.TrimSpace(digest) {
			t.Errorf("logged %q, and -t says %q", last, check.Stderr())
		}
		after := varz(t, s)
		if "("+after.Digest+")" != "("+strings.TrimSuffix(strings.TrimSpace(digest), ")")+")" || !after.Loaded.After(before.Loaded) || after.MaxPayload != 100 {
			t.Errorf("varz shows %+v, before %+v", after, before)
		}
	})
	t.Run("spec 02 #112 random ports survive a reload", func(t *testing.T) {
		const ports = "listen: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\n"
		s := server.Start(t, server.Options{Listen: "none", Config: ports})
		varz(t, s)
		reloaded(t, s, ports+"max_payload: 100\n")
		if c := wire.Ready(t, s.Addr()); c.Info()["max_payload"] != 100.0 {
			t.Errorf("INFO is %v", c.Info())
		}
		if v := varz(t, s); v.MaxPayload != 100 {
			t.Errorf("varz shows %+v", v)
		}
	})
	t.Run("spec 02 #117 flags still win after a reload", func(t *testing.T) {
		s := server.Start(t, server.Options{
			Config: "max_payload: 100\n",
			Args:   []string{"-n", "flagged", "--user", "joe", "--pass", "s", "-D=false", "--max_traced_msg_len", "7", "--client_advertise", "h:9"},
		})
		if lines := reloaded(t, s, "server_name: named\nmax_payload: 200\ndebug: true\nmax_traced_msg_len: 9\nclient_advertise: \"other:1\"\nport: 4333\nauthorization { user: ann, password: x }\n"); len(lines) != 4 {
			t.Errorf("logged %q", lines)
		}
		info := wire.Ready(t, s.Addr(), as("joe", "s")).Info()
		if info["server_name"] != "flagged" || info["max_payload"] != 200.0 || info["host"] != "h" {
			t.Errorf("INFO is %v", info)
		}
		for _, line := range s.Log() {
			if line.Level == "DBG" {
				t.Errorf("logged %s", line.Raw)
			}
		}
	})
}

// variables are some of what /varz shows.
type variables struct {
	Digest     string    `json:"config_digest"`
	Loaded     time.Time `json:"config_load_time"`
	MaxPayload int       `json:"max_payload"`
}

// varz asks the server that monitors on a port it logged.
func varz(t *testing.T, s *server.Server) (v variables) {
	t.Helper()
	address := strings.TrimPrefix(s.WaitFor("Starting http monitor on ").Text, "Starting http monitor on ")
	answer, err := http.Get("http://" + address + "/varz")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// users is a configuration with users of the default account.
func users(entries ...string) string {
	return "authorization { timeout: 30, users: [ " + strings.Join(entries, ", ") + " ] }\n"
}

func TestReloadedConnections(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #108 reload disconnects changed users", func(t *testing.T) {
		const joe, ann, eve, sue = "{user: joe, password: s}", "{user: ann, password: s}", "{user: eve, password: s}", "{user: sue, password: s}"
		s := server.Start(t, server.Options{Config: users(joe, ann, eve, sue)})
		var conns []*wire.Conn
		for _, user := range []string{"joe", "ann", "eve", "sue"} {
			conns = append(conns, wire.Ready(t, s.Addr(), as(user, "s")))
		}
		reloaded(t, s, users(ann, "{user: sue, password: other}")+"accounts { A { users: [ "+eve+" ] } }\n")
		conns[0].ExpectClosed()
		conns[2].ExpectClosed()
		conns[3].ExpectFatal("Authorization Violation")
		s.WaitForAt("ERR", ` - authentication error - User "sue"`)
		conns[1].Sync()

		single := server.Start(t, server.Options{Config: "authorization { token: s }\n"})
		c := wire.Ready(t, single.Addr(), `"auth_token":"s"`)
		reloaded(t, single, "authorization { token: other }\n")
		c.ExpectFatal("Authorization Violation")

		open := server.Start(t, server.Options{Config: "debug: false\n"})
		c = wire.Ready(t, open.Addr())
		reloaded(t, open, users(joe))
		c.ExpectFatal("Authorization Violation")
	})
	t.Run("hashed passwords", func(t *testing.T) {
		// A reload that hashed the passwords of all who stay would cost as much as their logins did.
		const cost, staying = 9, 8
		password, err := bcrypt.GenerateFromPassword([]byte("s"), cost)
		if err != nil {
			t.Fatal(err)
		}
		config := func(names ...string) string {
			var entries []string
			for _, name := range names {
				entries = append(entries, fmt.Sprintf("{user: %s, password: %q}", name, password))
			}
			return users(entries...)
		}
		names := []string{"goes1", "goes2", "goes3", "goes4", "goes5", "stays"}
		cpuTime := func(reloads int) time.Duration {
			s := server.Start(t, server.Options{Config: config(names...)})
			var conns []*wire.Conn
			for _, name := range slices.Concat(names, slices.Repeat([]string{"stays"}, staying-1)) {
				conns = append(conns, wire.Ready(t, s.Addr(), as(name, "s")))
			}
			for i := range reloads {
				reloaded(t, s, config(names[i+1:]...))
				conns[i].ExpectClosed()
			}
			for _, c := range conns[reloads:] {
				c.Sync()
			}
			s.Stop()
			return s.CPUTime()
		}
		if logins, withReloads := cpuTime(0), cpuTime(5); withReloads > logins*5/2 {
			t.Errorf("the logins take %v of CPU time, and %v with five reloads", logins, withReloads)
		}
	})
	t.Run("spec 02 #109 reduced permissions drop only subscriptions", func(t *testing.T) {
		joe := func(allowed string) string {
			return users("{user: joe, password: s, permissions: {subscribe: "+allowed+"}}", "{user: ann, password: s}")
		}
		s := server.Start(t, server.Options{Config: joe(`["foo.>", "bar"]`)})
		c, ann := wire.Ready(t, s.Addr(), as("joe", "s")), wire.Ready(t, s.Addr(), as("ann", "s"))
		c.Send("SUB foo.a 1\r\nSUB bar q 2\r\nSUB bar 3\r\nSUB foo.b 4\r\n")
		c.Sync()
		ann.Send("SUB bar 1\r\n")
		ann.Sync()
		reloaded(t, s, joe(`["foo.b"]`))
		c.ExpectSet(
			wire.Err(`Permissions Violation for Subscription to "foo.a" (sid "1")`),
			wire.Err(`Permissions Violation for Subscription to "bar" using queue "q" (sid "2")`),
			wire.Err(`Permissions Violation for Subscription to "bar" (sid "3")`))
		for _, text := range []string{`"foo.a" (sid "1")`, `"bar" using queue "q" (sid "2")`, `"bar" (sid "3")`} {
			s.WaitForAt("INF", "Removed sub "+text+` for User "joe" - not authorized`)
		}
		ann.Send(wire.Pub("foo.a", "1"), wire.Pub("bar", "2"), wire.Pub("foo.b", "3"))
		ann.Expect(wire.Msg("bar", "1", "2"))
		c.Expect(wire.Msg("foo.b", "4", "3"))
		c.Sync()
	})
	t.Run("spec 02 #110 lowered max_connections closes the excess", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: "max_connections: 5\n"})
		var conns []*wire.Conn
		for range 5 {
			conns = append(conns, wire.Ready(t, s.Addr()))
		}
		reloaded(t, s, "max_connections: 2\n")
		s.WaitForAt("INF", "Closed 3 connections to fall within max_connections")
		var got []string
		for _, c := range conns {
			c.Send("PING\r\n")
			got = append(got, c.Next())
		}
		slices.Sort(got)
		excess := wire.Err("maximum connections exceeded")
		if !slices.Equal(got, []string{excess, excess, excess, "PONG\r\n", "PONG\r\n"}) {
			t.Errorf("got %q", got)
		}
		wire.Open(t, s.Addr()).ExpectFatal("maximum connections exceeded")
	})
}
