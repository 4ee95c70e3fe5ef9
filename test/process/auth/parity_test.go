//go:build integration

package auth

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

// storedUser is a user as the configuration has it.
type storedUser struct {
	User        string          `json:"user"`
	Password    string          `json:"password"`
	Permissions json.RawMessage `json:"permissions"`
}

// A userStore replaces the users of a backend, and returns the configuration for it.
type userStore func(users []storedUser) string

func toJSON(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err)
	}
	return text.String()
}

const patientLogins = "authorization { timeout: 60 }\n"

func usersInSettings(entry string) userStore {
	return func(users []storedUser) string {
		return patientLogins + fmt.Sprintf("auth: [{ %s, config: { users: %s } }]", entry, toJSON(users))
	}
}

func usersInService(t *testing.T) userStore {
	var current atomic.Pointer[[]storedUser]
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var attempt storedUser
		_ = json.NewDecoder(r.Body).Decode(&attempt) // matches no user otherwise
		answer := map[string]any{"result": "deny"}
		for _, u := range *current.Load() {
			matches := u.User == attempt.User && u.Password == attempt.Password
			if matches && json.Unmarshal(u.Permissions, &answer) == nil {
				answer["result"] = "allow"
			}
		}
		fmt.Fprint(w, toJSON(answer))
	}))
	t.Cleanup(service.Close)
	return func(users []storedUser) string {
		current.Store(&users)
		return patientLogins +
			fmt.Sprintf("auth: [{driver: http, config: {url: %q, require_result: true}}]", service.URL)
	}
}

func usersInDatabase(t *testing.T) userStore {
	file := filepath.Join(t.TempDir(), "users.db")
	const query = `SELECT coalesce(rights -> 'publish', '{"deny": []}') AS publish, ` +
		`coalesce(rights -> 'subscribe', '{"deny": []}') AS subscribe, ` +
		`coalesce(rights -> 'allow_responses', false) AS allow_responses ` +
		`FROM users WHERE name = :user AND password = :password`
	return func(users []storedUser) string {
		db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		_, err = db.Exec(`BEGIN IMMEDIATE; DROP TABLE IF EXISTS users; CREATE TABLE users AS SELECT
			value ->> 'user' AS name, value ->> 'password' AS password, value -> 'permissions' AS rights
			FROM json_each(?); COMMIT`, toJSON(users))
		if err != nil {
			t.Fatal(err)
		}
		const entry = "auth: [{ driver: sql, config: { database: sqlite, dsn: %q, query: %q } }]"
		return patientLogins + fmt.Sprintf(entry, file, query)
	}
}

func usersInScript(t *testing.T) userStore {
	runtimes.LargeGuest(t)
	file := filepath.Join(t.TempDir(), "users.js")
	const script = `export default function ({ user, password }, ctx) {
		const found = ctx.config.users.find((u) => u.user === user && u.password === password);
		return found && { user, ...found.permissions };
	}`
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	return usersInSettings(fmt.Sprintf(`script: %q, limits: { timeout: "1m" }`, file))
}

var userStores = map[string]func(*testing.T) userStore{
	"configured": func(*testing.T) userStore {
		return func(users []storedUser) string {
			list := strings.ReplaceAll(toJSON(users), `,"permissions":{}`, "")
			return "authorization { timeout: 60, users: " + list + "}"
		}
	},
	"http": usersInService, "sql": usersInDatabase, "script": usersInScript,
	"process": func(t *testing.T) userStore {
		return usersInSettings(fmt.Sprintf(`process: %q, args: [plugin, serve, "auth/userpass"]`, server.Binary(t)))
	},
	"wasm": func(t *testing.T) userStore {
		testsize.ExtendedOnly(t)
		guest := runtimes.Guest{
			Package: "github.com/trellismq/trellis/auth-drivers/userpass", Contract: "Auth", Driver: "driver.Driver{}",
		}
		return usersInSettings(fmt.Sprintf(`wasm: %q, limits: { timeout: "1m" }`, guest.Build(t, t.TempDir())))
	},
}

// rightsTable gives permissions, and what abilities finds for them.
var rightsTable = []struct{ permissions, want string }{
	{`{}`, "pub:a.x pub:a.y pub:b sub:a.x sub:a.y sub:b queue:b replies:3"},
	{`{"publish": ["a.>"], "subscribe": ["b"]}`, "pub:a.x pub:a.y sub:b queue:b replies:0"},
	{`{"publish": "a.>", "subscribe": "b workers"}`, "pub:a.x pub:a.y queue:b replies:0"},
	{`{"publish": {"allow": ["a.*"], "deny": ["a.y"]}, "subscribe": {"deny": ["a.x"]}}`,
		"pub:a.x sub:a.y sub:b queue:b replies:0"},
	{`{"publish": {"deny": "a.>"}, "subscribe": {"allow": "b workers"}}`, "pub:b queue:b replies:3"},
	{`{"publish": {"deny": ">"}, "subscribe": {"deny": ">"}}`, "replies:0"},
	{`{"subscribe": ["b"], "allow_responses": true}`, "sub:b queue:b replies:1"},
	{`{"publish": ["a.x"], "subscribe": ["b"], "allow_responses": {"max": 2, "expires": "1h30m"}}`,
		"pub:a.x sub:b queue:b replies:2"},
	{`{"publish": {"deny": ["b"]}, "subscribe": ["b"], "allow_responses": {"max": -1, "expires": "-1s"}}`,
		"sub:b queue:b replies:3"},
	{`{"subscribe": ["b"], "allow_responses": {"max": 0, "expires": "0s"}}`, "sub:b queue:b replies:1"},
	{`{"publish": ["b"], "subscribe": ["b"], "allow_responses": false}`, "pub:b sub:b queue:b replies:0"},
}

var nextReply atomic.Int64

// abilities lists what a client may do, and how many of three replies to the requester it may send.
func abilities(c, requester *wire.Conn) string {
	permitted := func(operation string) bool {
		c.Send(operation, "PING\r\n")
		var received string
		for !strings.HasSuffix(received, "PONG\r\n") {
			received += c.Next()
		}
		return !strings.Contains(received, "Permissions Violation")
	}
	var publish, subscribe []string
	for _, subject := range []string{"a.x", "a.y", "b"} {
		if permitted(wire.Pub(subject, "")) {
			publish = append(publish, "pub:"+subject)
		}
		if permitted("SUB " + subject + " 1\r\nUNSUB 1\r\n") {
			subscribe = append(subscribe, "sub:"+subject)
		}
	}
	if permitted("SUB b workers 2\r\n") {
		subscribe = append(subscribe, "queue:b")
	}
	reply := fmt.Sprint("reply.", nextReply.Add(1))
	requester.Send(wire.PubReply("b", reply, ""))
	requester.Sync()
	c.Send("UNSUB 2\r\n")
	replies := 0
	for range 3 {
		if permitted(wire.Pub(reply, "")) {
			replies++
		}
	}
	return strings.Join(slices.Concat(publish, subscribe, []string{fmt.Sprint("replies:", replies)}), " ")
}

func TestEveryBackendGivesTheRightsOfAConfiguredUser(t *testing.T) {
	t.Parallel()
	for name, open := range userStores {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkRightsAndEvents(t, open(t))
		})
	}
}

func checkRightsAndEvents(t *testing.T, store userStore) {
	users := make(map[string]storedUser)
	set := func(name, password, permissions string) {
		users[name] = storedUser{name, password, json.RawMessage(permissions)}
	}
	save := func() string { return store(slices.Collect(maps.Values(users))) }
	for _, name := range []string{"requester", "removed", "rotated"} {
		set(name, "first", `{}`)
	}
	for i, row := range rightsTable {
		set(fmt.Sprint("user", i), "first", row.permissions)
	}
	config := save()
	s := startProgram(t, config)
	clients := make(map[string]*wire.Conn)
	for name := range users {
		clients[name] = accepted(t, s, password(name, "first"))
	}
	compare := func(shift int) error {
		for i := range rightsTable {
			row := rightsTable[(i+shift)%len(rightsTable)]
			if got := abilities(clients[fmt.Sprint("user", i)], clients["requester"]); got != row.want {
				return fmt.Errorf("%s: got %q, want %q", row.permissions, got, row.want)
			}
		}
		return nil
	}
	if err := compare(0); err != nil {
		t.Fatal("after the login: ", err)
	}
	s.Reload(config)
	if err := compare(0); err != nil {
		t.Fatal("after a reload without changes: ", err)
	}

	for i := range rightsTable {
		set(fmt.Sprint("user", i), "first", rightsTable[(i+1)%len(rightsTable)].permissions)
	}
	set("rotated", "second", `{}`)
	delete(users, "removed")
	s.Reload(save())
	poll.Until(t, func() error { return compare(1) })
	for _, name := range []string{"removed", "rotated"} {
		if err := clients[name].AwaitEnd(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		refused(t, s, password(name, "first"))
	}
	accepted(t, s, password("rotated", "second"))
}

func TestMalformedRightsKeepNoOldOnes(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"http", "sql"} {
		store := userStores[name](t)
		s := startProgram(t, store([]storedUser{{"ann", "first", json.RawMessage(`{"publish": ["a"]}`)}}))
		ann := accepted(t, s, password("ann", "first"))
		s.Reload(store([]storedUser{{"ann", "first", json.RawMessage(`{"publish": null}`)}}))
		ann.ExpectFatal(notAuthorized)
	}
}
