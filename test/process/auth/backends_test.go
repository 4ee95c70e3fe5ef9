//go:build integration

package auth

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/nats-io/nats.go"
	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// backendPassword is that of every user in the backends. Like the service's secret, it has urlSecret in it.
const backendPassword = "pw-" + urlSecret

// backendUsers maps names to an account, and to the subjects for publishing and subscribing.
var backendUsers = map[string][3]string{
	"any":  {"APP", `[">"]`, `[">"]`},
	"ann":  {"APP", `["ann.>"]`, `[]`},
	"lost": {"NOWHERE", `[">"]`, `[">"]`},
	"root": {"$SYS", `[">"]`, `[">"]`},
}

// documented returns the first block of a page that contains the text.
func documented(t *testing.T, page, text string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("..", "..", "..", page))
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range strings.Split(string(content), "```") {
		if _, block, _ := strings.Cut(part, "\n"); i%2 == 1 && strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// httpExample returns a page's configuration for a web service with backendUsers.
func httpExample(t *testing.T, page string) (config string, service *httptest.Server) {
	service = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var attempt struct{ User, Password string }
		err := json.NewDecoder(r.Body).Decode(&attempt)
		switch user, known := backendUsers[attempt.User]; {
		case err != nil || r.Header.Get("Authorization") != "Bearer "+urlSecret:
			w.WriteHeader(http.StatusBadRequest)
		case !known:
			fmt.Fprint(w, `{"result": "ignore"}`)
		case attempt.Password != backendPassword:
			fmt.Fprint(w, `{"result": "deny"}`)
		default:
			fmt.Fprintf(w, `{"result": "allow", "account": %q, "publish": %s, "subscribe": %s}`,
				user[0], user[1], user[2])
		}
	}))
	t.Cleanup(service.Close)
	url := service.URL + "/?key=" + urlSecret
	return strings.Replace(documented(t, page, "driver: http"), "https://users.example.com/nats", url, 1), service
}

var backendEnvironment = []string{"SECRET=" + urlSecret, "ADMIN_PASSWORD=admin-secret"}

// sqlExample returns the driver's documented configuration, for a database with backendUsers.
func sqlExample(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec("CREATE TABLE users (name, password_hash, account, publish, subscribe)")
	for name, user := range backendUsers {
		if err == nil {
			_, err = db.Exec("INSERT INTO users VALUES (?, ?, ?, ?, ?)",
				name, hash(t, backendPassword, "$2y$"), user[0], user[1], user[2])
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return strings.Replace(documented(t, "auth-drivers/sql/README.md", "driver: sql"), "users.db", file, 1)
}

func TestBackendUsersLogInOverEveryProtocol(t *testing.T) {
	t.Parallel()
	readme, _ := httpExample(t, "README.md")
	for name, chain := range map[string]string{"http": readme, "sql": sqlExample(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ws, mqtt := freeport.Addr(t), freeport.Addr(t)
			leaf := freeport.Addr(t)
			s := server.Start(t, server.Options{Env: backendEnvironment, Config: chain + fmt.Sprintf(`
				server_name: hub, debug: true, trace: true, http: "127.0.0.1:-1", authorization { timeout: 30 }
				jetstream { store_dir: state }, accounts { APP { jetstream: enabled } }
				websocket { listen: %q, no_tls: true }, mqtt { listen: %q }
				leafnodes { listen: %q }`, ws, mqtt, leaf)})
			for protocol, connect := range map[string]func(password string) error{
				"NATS":      func(password string) error { return tryNATS(s.URL(""), nats.UserInfo("any", password)) },
				"WebSocket": func(password string) error { return tryNATS("ws://"+ws, nats.UserInfo("any", password)) },
				"MQTT":      func(password string) error { return tryMQTT(mqtt, password) },
			} {
				if err := connect(backendPassword); err != nil {
					t.Errorf("%s: %v", protocol, err)
				}
				err := connect("wrong-" + urlSecret)
				if !errors.Is(err, nats.ErrAuthorization) && !errors.Is(err, packets.ErrorRefusedNotAuthorised) {
					t.Errorf("%s with a wrong password: %v", protocol, err)
				}
			}
			for _, user := range []string{"bob", "lost", "root"} {
				if tryNATS(s.URL(""), nats.UserInfo(user, backendPassword)) == nil {
					t.Errorf("%s gets in", user)
				}
			}
			ann := accepted(t, s, password("ann", backendPassword))
			ann.Send("SUB ann.a 1\r\nPUB other 0\r\n\r\n")
			ann.ExpectErr(`Permissions Violation for Subscription to "ann.a"`)
			ann.ExpectErr(`Permissions Violation for Publish to "other"`)
			expectLeafOfAnn(t, s, leaf)

			for _, page := range []string{"/varz", "/connz?auth=1&state=all", "/leafz", "/pluginz", "/metrics"} {
				expectNoSecret(t, page, web.Of(s, t).Get(page).Body)
			}
			shown, _ := runIn(t, s.Path(""), "", "config", "show", "server.conf")
			expectNoSecret(t, "config show", shown)
			s.Stop()
			expectNoSecret(t, "the log", s.Stderr())
		})
	}
}

// expectLeafOfAnn checks that a leaf node logs in as ann, and has her rights.
func expectLeafOfAnn(t *testing.T, hub *server.Server, address string) {
	t.Helper()
	received := natsgo.Subscribe(t, natsgo.Connect(t, hub.URL("any:"+backendPassword)), "*.leaf")
	edge := startProgram(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://ann:%s@%s"}] }`, backendPassword, address))
	nc := natsgo.Connect(t, edge.URL(""))
	poll.Until(t, func() error {
		natsgo.Publish(t, nc, "other.leaf", "")
		natsgo.Publish(t, nc, "ann.leaf", "")
		if pending, _, _ := received.Pending(); pending == 0 {
			return errors.New("no message has crossed the leaf node connection")
		}
		return nil
	})
	natsgo.Expect(t, received, "ann.leaf", "")
}

// runIn runs a command of the program with the environment of the examples.
func runIn(t *testing.T, dir, input string, args ...string) (output string, ok bool) {
	cmd := exec.Command(server.Binary(t), args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), backendEnvironment...)
	cmd.Stdin = strings.NewReader(input)
	text, err := cmd.CombinedOutput()
	return string(text), err == nil
}

func TestAuthTestShowsEachEntryAndTheRights(t *testing.T) {
	t.Parallel()
	config, service := httpExample(t, "docs/guides/auth/README.md")
	config = strings.NewReplacer("[APP]", "[APP, NOWHERE]", "authorization {", "authorization { timeout: 30,",
		"APP {}", "APP { limits { max_connections: 1 } }").Replace(config) + "admin_socket: admin\n"
	s := server.Start(t, server.Options{Env: backendEnvironment, Config: config})
	expect := func(user, password string, wantOK bool, want string, flags ...string) {
		t.Helper()
		args := append([]string{"auth", "test", "-c", "server.conf", "--user", user}, flags...)
		output, ok := runIn(t, s.Path(""), password+"\r\n", args...)
		if ok != wantOK || !regexp.MustCompile("(?s)"+want).MatchString(output) {
			t.Errorf("%s %v: success is %v, and the output\n%s\nwant %v and %s", user, flags, ok, output, wantOK, want)
		}
		expectNoSecret(t, "the output", output)
	}
	const rights = `userpass +not asked: its option users does not match\nhttp +accept: "ann" in account APP\n\n` +
		`user +ann\naccount +APP\npublish +ann\.>\nsubscribe +no subjects\n$`
	expect("ann", backendPassword, true, "^asking the running server.*"+rights)
	expect("ann", backendPassword, true, rights, "--offline")
	expect("ann", "wrong", false, `http +reject: the service answers "deny"\n.*refused`)
	expect("bob", "wrong", false, `http +not mine\n.*refused: no authenticator recognizes`)
	expect("lost", backendPassword, false, `refused: the account "NOWHERE" does not exist`, "--offline")
	expect("root", backendPassword, false, `http +error: .*not among its accounts.*refused`)
	natsgo.Connect(t, s.URL("any:"+backendPassword))
	expect("ann", backendPassword, false, `refused: the account "APP" has reached its limit`)
	s.Write("server.conf", config+"max_payload: 1000\n")
	expect("admin", "admin-secret", true, `differs from the file.*not asked: the chain has ended.*publish +all subjects`)
	s.Reload(config + "max_connections: 1\n")
	expect("admin", "admin-secret", false, `refused: the server has reached its limit`)
	s.Stop()
	service.Close()
	expect("ann", backendPassword, false, `^using the file.*http +error: .*authentication is unavailable`)
}
