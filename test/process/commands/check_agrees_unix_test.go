//go:build integration && unix

package commands

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	embedded "github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// workingConfigurations has a configuration for each driver and runtime, as JSON. Each starts, unless it needs the
// service at ADDRESS. The words in capitals are replaced.
var workingConfigurations = map[string]string{
	"auth/http": authBy(`"driver": "http", "config": {"url": "https://ADDRESS/login", "secret": "s", "ca_file": "CA",
		"cert_file": "CERT", "key_file": "KEY", "max_response": 1000}`),
	"auth/ldap": authBy(`"driver": "ldap", "config": {"url": "ldaps://ADDRESS", "ca_file": "CA",
		"user_dn": "uid={{user()}},dc=a", "max_connections": 2, "rules": [{"groups": "cn=a"}]}`),
	"auth/oidc": authBy(`"driver": "oidc", "config": {"issuer": "https://ADDRESS", "audience": "a", "ca_file": "CA",
		"rules": [{"claims": {"groups": "a"}}]}`),
	"auth/sql":          sqlAuth("postgres", "postgres://app:word@ADDRESS/users?sslmode=disable"),
	"auth/sql mysql":    sqlAuth("mysql", "app:word@tcp(ADDRESS)/users?timeout=5s"),
	"auth/sql sqlite":   sqlAuth("sqlite", "empty.db"),
	"auth/token":        authBy(`"driver": "token", "config": {"token": "a-token"}`),
	"auth/userpass":     authBy(`"driver": "userpass", "config": {"users": [{"user": "a", "password": "b"}]}`),
	"auth/tlsmap":       authBy(`"driver": "tlsmap", "config": {"users": [{"user": "CN=a"}]}`),
	"auth/nkey":         authBy(`"driver": "nkey", "config": {"users": [{"nkey": "USER_KEY"}]}`),
	"auth/callout":      `{"authorization": {"users": [{"user": "a", "password": "b"}], "auth_callout": {"issuer": "SYSTEM", "auth_users": ["a"]}}}`,
	"auth/jwt":          operatorWith(`"resolver": "MEMORY", "resolver_preload": {"SYSTEM": "SYSTEM_JWT"}`),
	"auth/jwt full":     operatorWith(`"resolver": {"type": "full", "dir": "jwts"}, "resolver_preload": {"SYSTEM": "SYSTEM_JWT"}`),
	"auth/jwt in chain": authBy(`"driver": "jwt", "config": {"operator": "OPERATOR", "resolver": {"type": "url", "url": "https://ADDRESS/", "tls": {"ca_file": "CA"}}}`),

	"storage/file":          storeBy(`"driver": "file", "dir": "data", "journal_size": 1048576`),
	"storage/memory":        storeBy(`"driver": "memory", "max_bytes": 1000000`),
	"storage/sqlite":        storeBy(`"driver": "sqlite", "file": "state/data.db", "readers": 2`),
	"storage/postgres":      storeBy(`"driver": "postgres", "dsn": "postgres://app:word@ADDRESS/streams?sslmode=disable"`),
	"storage/mysql":         storeBy(`"driver": "mysql", "dsn": "app:word@tcp(ADDRESS)/streams?timeout=5s"`),
	"storage/mysql by file": storeBy(`"driver": "mysql", "dsn_file": "dsn.txt"`),
	"storage/tiered": storeBy(`"driver": "tiered", "keep_local": "1h", "objects": {"driver": "dir", "dir": "old"},
		"local": {"driver": "file", "dir": "data", "journal_size": 1048576}`),
	"storage/tiered s3": storeBy(`"driver": "tiered", "keep_local": "1h", "local": {"driver": "sqlite", "file": "a.db"},
		"objects": {"driver": "s3", "endpoint": "https://ADDRESS", "bucket": "old", "region": "r", "ca_file": "CA",
		"access_key": "ACCESS", "secret_key": "ACCESS"}`),

	"transform/mapping":   transformBy(`"driver": "mapping", "emit": "b", "config": {"mappings": {"a": "b"}}`),
	"transform/identity":  transformBy(`"driver": "identity", "config": {"header": "Sender"}`),
	"transform/ratelimit": transformBy(`"driver": "ratelimit", "config": {"rate": 10, "burst": 20, "interval": "1s"}`),
	"transform/schema":    transformBy(`"driver": "schema", "config": {"file": "schema.json"}`),
	"transform/rule":      transformBy(`"driver": "rule", "config": {"rules": [{"when": "json.a < 0", "drop": true}]}`),

	"runtime/wasm": transformBy(`"wasm": "ROOT/wasm/testdata/granted.wasm", "limits": {"memory": 4194304, "instances": 1},
		"grants": {"clock": true, "random": true, "log": true, "metrics": true, "state": 200, "files": ["schema.json"]}`),
	"runtime/wasm with a folder": transformBy(`"wasm": "ROOT/wasm/testdata/granted.wasm",
		"grants": {"clock": true, "random": true, "log": true, "metrics": true, "state": 200, "files": "folder"}`),
	"runtime/wasm with settings": transformBy(`"wasm": "ROOT/examples/guests/tenant/rust/tenant.wasm", "emit": "*.a",
		"config": {"tenant": "acme"}`),
	"runtime/wasm optional":        transformBy(`"wasm": "ROOT/wasm/testdata/stamp.wasm", "required": false, "config": {"version": 1}`),
	"runtime/wasm authenticator":   authBy(`"wasm": "ROOT/wasm/testdata/gate.wasm", "config": {"mode": "open"}`),
	"runtime/wasm store":           storeBy(`"wasm": "ROOT/examples/guests/shelf/shelf.wasm", "limits": {"memory": 268435456}`),
	"runtime/script":               transformBy(`"script": "mask.js", "grants": {"random": true}, "limits": {"memory": 8388608}`),
	"runtime/script authenticator": authBy(`"script": "mask.js", "grants": {"random": true}`),
	"runtime/process": transformBy(`"process": "PROGRAM", "args": ["plugin", "serve", "transform/identity"],
		"start_timeout": "90s", "env": {"A": "b"}, "config": {"header": "Sender"}`),
	"own files": `{"pid_file": "folder/pid", "admin_socket": "folder/admin"}`,
	"runtime/address": transformBy(`"address": "ADDRESS", "start_timeout": "1s",
		"tls": {"ca_file": "CA", "cert_file": "CERT", "key_file": "KEY"}`),
}

func authBy(entry string) string { return `{"auth": [{` + entry + `}]}` }

func sqlAuth(database, dsn string) string {
	return authBy(`"driver": "sql", "config": {"database": "` + database + `", "dsn": "` + dsn + `",
		"query": "select password_hash from users where name = :user"}`)
}

func operatorWith(resolver string) string {
	return `{"operator": "OPERATOR", "system_account": "SYSTEM", ` + resolver + "}"
}

func storeBy(block string) string {
	return `{"jetstream": {"store_dir": "state"}, "storage": {"main": {` + block + "}}}"
}

func transformBy(entry string) string {
	return `{"transforms": [{"name": "t", "on": "publish", "subjects": "a", ` + entry + "}]}"
}

// mutation is a configuration with one change.
type mutation struct {
	name  string
	value any
}

// mutationsOf returns a value with each of its parts removed or replaced in turn.
func mutationsOf(value any) (all []mutation) {
	switch v := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if without := maps.Clone(v); !keptKeys.MatchString(key) {
				delete(without, key)
				all = append(all, mutation{"." + key + " removed", without})
			}
			for _, m := range mutationsOf(v[key]) {
				changed := maps.Clone(v)
				changed[key] = m.value
				all = append(all, mutation{"." + key + m.name, changed})
			}
		}
	case []any:
		all = append(all, mutation{" emptied", []any{}})
		for i := range v {
			for _, m := range mutationsOf(v[i]) {
				changed := slices.Clone(v)
				changed[i] = m.value
				all = append(all, mutation{fmt.Sprint(".", i, m.name), changed})
			}
		}
	default:
		for _, other := range replacementsOf(value) {
			all = append(all, mutation{fmt.Sprintf("=%v", other), other})
		}
	}
	return all
}

// keptKeys are not removed, because their defaults lead out of the test's folder or machine.
var keptKeys = regexp.MustCompile(`^(endpoint|jetstream|store_dir)$`)

func replacementsOf(value any) []any {
	switch v := value.(type) {
	case bool:
		return []any{!v}
	case float64:
		return []any{0, -1, 1}
	}
	text := value.(string)
	switch {
	case text == "state" || text == "ACCESS":
		return nil
	case !strings.Contains(text, "ADDRESS"):
		return []any{"", "a.b", "folder", "junk.txt", "junk.txt/a", "absent/a", text[:len(text)-1]}
	}
	// None of these names another host.
	others := []any{"%zz", strings.Replace(text, "ADDRESS", "ADDRESS%zz", 1), strings.Replace(text, "ADDRESS", "ADDRESSx", 1)}
	for old, mistyped := range map[string]string{"=disable": "=off", "=5s": "=5", "tcp(": "tpc(", ")/": ")", "word@": "word"} {
		if strings.Contains(text, old) {
			others = append(others, strings.Replace(text, old, mistyped, 1))
		}
	}
	slices.SortFunc(others, func(a, b any) int { return strings.Compare(a.(string), b.(string)) })
	return others
}

// surroundings has what the configurations refer to.
type surroundings struct {
	words *strings.Replacer
	files map[string]string
}

func newSurroundings(t *testing.T, address string) surroundings {
	authority, operator := certstest.NewAuthority(t, "root"), realm.New(t)
	pair := authority.Issue(t, certstest.Localhost())
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return surroundings{
		words: strings.NewReplacer("ADDRESS", address, "ROOT", root, "PROGRAM", server.Binary(t),
			"CA", authority.File, "CERT", pair.CertFile, "USER_KEY", realm.NewKey(t, nkeys.CreateUser).Public,
			"KEY", pair.KeyFile, "OPERATOR", operator.JWT, "SYSTEM_JWT", operator.System.JWT(), "SYSTEM", operator.System.Public),
		files: map[string]string{
			"junk.txt": "junk", "empty.db": "", "schema.json": "{}", "folder/file": "",
			"dsn.txt": "app:word@tcp(" + address + ")/streams\n",
			"mask.js": "const id = crypto.randomUUID(); export default () => {}",
		},
	}
}

// write makes a folder with the files and the configuration server.conf.
func (s surroundings) write(t *testing.T, configuration any) (dir string) {
	text, err := json.Marshal(configuration)
	if err != nil {
		t.Fatal(err)
	}
	files := maps.Clone(s.files)
	files["server.conf"] = s.words.Replace(strings.ReplaceAll(string(text), `\u003c`, "<"))
	dir = t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The ends of a start.
const (
	started     = "it starts"
	serviceDown = "its service is down, or its data is damaged"
	refused     = "it is refused"
)

func tryStart(t *testing.T, dir string) (outcome, log string) {
	cmd := server.Command(t, server.Binary(t), "-c", "server.conf", "-a", "127.0.0.1", "-p", "-1")
	cmd.Dir = dir
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()         //nolint:errcheck // the log has the outcome
	defer cmd.Process.Kill() //nolint:errcheck // it may have exited
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		log += lines.Text() + "\n"
		switch {
		case strings.Contains(lines.Text(), "Server is ready"):
			return started, log
		case strings.Contains(lines.Text(), "connection refused"), strings.Contains(lines.Text(), "store is damaged"):
			return serviceDown, log
		}
	}
	return refused, log
}

// checkDocument is the output of "config check --json".
type checkDocument struct {
	Valid            bool
	Errors, Warnings []struct {
		File, Message string
		Line          int
	}
	Notes []string
}

func expectAgreement(t *testing.T, dir string, mustWork bool) {
	checked := command{args: []string{"config", "check", "server.conf"}, dir: dir}.run(t)
	outcome, log := tryStart(t, dir)
	passes := checked.code == succeeds
	admitsDoubt := strings.Contains(checked.stderr, "may still refuse its settings")
	onlyWarnings := strings.Contains(checked.stderr, ": 0 errors")
	switch {
	case mustWork && (!passes || outcome == refused):
	case passes && outcome == refused && !admitsDoubt:
	case !passes && outcome == started && !onlyWarnings:
	default:
		return
	}
	t.Errorf("the check exits with %d, and %s\n%s%s\n%s", checked.code, outcome, checked.stdout, checked.stderr, log)
}

func decoded(t *testing.T, text string) (value any) {
	if err := json.NewDecoder(bytes.NewReader([]byte(text))).Decode(&value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}

func TestCheckPassesExactlyWhatCanStart(t *testing.T) {
	t.Parallel()
	s := newSurroundings(t, freeport.Addr(t))
	for name, text := range workingConfigurations {
		working := decoded(t, text)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectAgreement(t, s.write(t, working), true)
		})
		mutations := mutationsOf(working)
		random := rand.New(rand.NewPCG(1, uint64(len(mutations))))
		random.Shuffle(len(mutations), func(i, j int) { mutations[i], mutations[j] = mutations[j], mutations[i] })
		for _, m := range mutations[:testsize.Pick(2, len(mutations))] {
			t.Run(name+m.name, func(t *testing.T) {
				t.Parallel()
				expectAgreement(t, s.write(t, m.value), false)
			})
		}
	}
}

func TestEveryDriverAndRuntimeHasAWorkingConfiguration(t *testing.T) {
	t.Parallel()
	drivers := embedded.BuiltinDrivers()
	var names []string
	for _, d := range drivers.Auth {
		names = append(names, "auth/"+d.Describe().Name)
	}
	for _, d := range drivers.Storage {
		names = append(names, "storage/"+d.Describe().Name)
	}
	for _, d := range drivers.Transform {
		names = append(names, "transform/"+d.Describe().Name)
	}
	for _, r := range drivers.Runtimes {
		names = append(names, "runtime/"+r.Name())
	}
	for _, name := range names {
		if workingConfigurations[name] == "" {
			t.Errorf("workingConfigurations lacks %s", name)
		}
	}
}

func TestCheckConnectsToNothingAndCreatesNothing(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	var connections atomic.Int64
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			connections.Add(1)
			conn.Close()
		}
	}()
	s := newSurroundings(t, listener.Addr().String())
	for name, text := range workingConfigurations {
		if strings.HasPrefix(name, "transform/") || strings.HasPrefix(name, "runtime/script") {
			continue
		}
		dir := s.write(t, decoded(t, text))
		before, _ := filepath.Glob(filepath.Join(dir, "*"))
		command{args: []string{"config", "check", "server.conf"}, dir: dir}.run(t).expect(t, succeeds)
		after, _ := filepath.Glob(filepath.Join(dir, "*"))
		if n := connections.Swap(0); n > 0 || !slices.Equal(before, after) {
			t.Errorf("%s: %d connections, and the files %v", name, n, after)
		}
	}
}

func TestCheckRefusesWhatADriverCannotOpen(t *testing.T) {
	t.Parallel()
	s := newSurroundings(t, freeport.Addr(t))
	for text, want := range map[string]string{
		transformBy(`"wasm": "ROOT/wasm/testdata/granted.wasm"`):                                           "missing grants: clock, files, log",
		transformBy(`"wasm": "ROOT/examples/guests/tenant/rust/tenant.wasm", "config": {"tenant": "a.b"}`): "tenant",
		storeBy(`"driver": "postgres", "dsn": "postgres://app:wordADDRESS/streams"`):                       "storage/main: dsn",
		`{"log_file": "absent/log"}`:                           `there is no folder "absent"`,
		`{"pid_file": "absent/pid"}`:                           `there is no folder "absent"`,
		`{"admin_socket": "` + strings.Repeat("a", 125) + `"}`: "this system allows",
		`{"port": 4222, "http_port": 4222}`:                    "both use port 4222",
		storeBy(`"driver": "mysql"`):                           "one of dsn and dsn_file",
		storeBy(`"driver": "sqlite", "file": "absent/a.db"`):   "its directory must exist",
		sqlAuth("mysql", "app:wordtcp(ADDRESS)/users"):         "expected USER:PASSWORD@tcp",
	} {
		r := command{args: []string{"config", "check", "--json", "server.conf"}, dir: s.write(t, decoded(t, text))}.run(t)
		var document checkDocument
		err := json.Unmarshal([]byte(r.expect(t, fails).stdout), &document)
		if err != nil || document.Valid || len(document.Errors) != 1 || document.Errors[0].Line != 1 ||
			!strings.Contains(document.Errors[0].Message, want) {
			t.Errorf("%s: want %q, got %v: %s", text, want, err, r.stdout)
		}
	}
}

func TestCheckPrintsOneJSONDocumentForEveryOutcome(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][3]int{ // errors, warnings, notes
		"port: 1": {0, 0, 0}, "prot: 1\nhots: 2": {2, 0, 0}, "port: {": {1, 0, 0}, "": {0, 1, 0},
		"deployments { max_cpu: 5 }": {0, 0, 1},
	} {
		r := run(t, "config", "check", "--json", file(t, "c.conf", text))
		var d checkDocument
		err := json.Unmarshal([]byte(r.stdout), &d)
		got := [3]int{len(d.Errors), len(d.Warnings), len(d.Notes)}
		if err != nil || got != want || d.Valid != (want[0]+want[1] == 0) || d.Valid != (r.code == succeeds) {
			t.Errorf("%q: exit code %d, %v: %s", text, r.code, err, r.stdout)
		}
	}
}
