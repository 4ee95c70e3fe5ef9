package sql

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/identities"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.InMemory(m.Run)) }

const (
	secret = "pässword 1"
	hash   = "pbkdf2_sha256$10$jlIOYCgmmFnfDwvFrnRepy$1d/AqvWn2tHrsaQbK5OFfZ9TuNVqkJoFEoPaZkobv5g="
	byName = "SELECT password_hash, account, publish, subscribe FROM users WHERE name = :user"
)

// users returns the statements that fill a database whose lists have the given type.
func users(list string) []string {
	return []string{
		"CREATE TABLE users (name VARCHAR(50), password_hash CHAR(200), account TEXT, publish " + list +
			", subscribe " + list + ")",
		strings.ReplaceAll(`INSERT INTO users VALUES
			('ann', HASH, 'APP', '["a.>"]', '[]'), ('o''hara', HASH, '$G', '[">"]', '[">"]'),
			('twin', HASH, 'APP', '[]', '[]'), ('twin', HASH, 'APP', '[]', '[]'),
			('locked', NULL, 'APP', '[]', '[]'), ('plain', 'the-password', 'APP', '[]', '[]'),
			('no-list', HASH, 'APP', NULL, '[]'), ('null-list', HASH, 'APP', '[]', 'null'),
			('no-account', HASH, NULL, '[]', '[]'), ('empty-account', HASH, '', '[]', '[]')`, "HASH", "'"+hash+"'"),
	}
}

func sqliteFile(t *testing.T, more ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "users #1.db")
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, statement := range append(users("TEXT"), more...) {
		if _, err := db.Exec(statement); err != nil {
			t.Fatal(err)
		}
	}
	return file
}

func settings(database, dsn, query string) string {
	return fmt.Sprintf(`{"database": %q, "dsn": %q, "query": %q}`, database, dsn, query)
}

func login(user string) auth.Attempt { return auth.Attempt{User: user, Password: secret} }

// cheapDecoy is the driver as it is after it has read a hash, which saves the cost of the first decoy.
type cheapDecoy struct{ Driver }

func (d cheapDecoy) Open(ctx context.Context, s *option.Settings, h host.Host) (auth.Authenticator, error) {
	decoy, err := password.Parse(hash)
	if err != nil {
		return nil, err
	}
	notes := new(sync.Map)
	notes.Store(decoyNote, decoy)
	return d.Driver.Open(auth.WithNotes(ctx, notes), s, h)
}

func conform(t *testing.T, database, dsn string) {
	rights := &auth.Permissions{
		Publish: auth.Subjects{Allow: []string{"a.>"}}, Subscribe: auth.Subjects{Allow: []string{}},
	}
	wrong := func(user string) auth.Attempt { return auth.Attempt{User: user, Password: "the-password"} }
	authtest.Run(t, authtest.Suite{
		Driver: cheapDecoy{}, Settings: settings(database, dsn, byName),
		Invalid: map[string]string{
			"another database": settings("oracle", dsn, byName),
			"no dsn":           settings(database, " ", byName),
			"a broken dsn":     settings(database, "postgres://u:hidden-word@127.0.0.1:port/(", byName),
			"no parameter":     settings(database, dsn, "SELECT password_hash FROM users"),
		},
		Cases: []authtest.Case{
			{Name: "known", Attempt: login("ann"), Outcome: auth.Accept,
				Identity: &auth.Identity{User: "ann", Key: "ann", Account: "APP", Permissions: rights}},
			{Name: "a name with a quote", Attempt: login("o'hara"), Outcome: auth.Accept},
			{Name: "wrong password", Attempt: wrong("ann"), Outcome: auth.Reject},
			{Name: "no password", Attempt: auth.Attempt{User: "ann"}, Outcome: auth.Reject},
			{Name: "no hash", Attempt: login("locked"), Outcome: auth.Reject},
			{Name: "plain text is no hash", Attempt: wrong("plain"), Outcome: auth.Reject},
			{Name: "no row", Attempt: login("bob"), Outcome: auth.NotMine},
			{Name: "a name that looks like SQL", Attempt: login("x' OR name = 'ann"), Outcome: auth.NotMine},
			{Name: "a name with a NUL", Attempt: login("ann\x00"), Outcome: auth.NotMine},
			{Name: "a binary name", Attempt: login("ann\xff"), Outcome: auth.NotMine},
			{Name: "a token", Attempt: auth.Attempt{Token: "the-token"}, Outcome: auth.NotMine},
			{Name: "no_auth_user", Attempt: auth.Attempt{User: "ann", Default: true}, Outcome: auth.NotMine},
			{Name: "two rows", Attempt: login("twin"), Outcome: auth.Reject},
			{Name: "NULL for a list", Attempt: login("no-list"), Outcome: auth.Reject},
			{Name: "JSON's null for a list", Attempt: login("null-list"), Outcome: auth.Reject},
			{Name: "NULL for the account", Attempt: login("no-account"), Outcome: auth.Reject},
			{Name: "an empty account", Attempt: login("empty-account"), Outcome: auth.Reject},
			{Name: "an invalid row stays hidden from strangers", Attempt: wrong("no-list"), Outcome: auth.Reject},
		},
	})
}

// says returns the outcome of an attempt, or its error.
func says(t *testing.T, a auth.Authenticator, attempt auth.Attempt) string {
	verdict, err := a.Authenticate(t.Context(), &attempt)
	if err != nil {
		return "error: " + err.Error()
	}
	if id := verdict.Identity; id != nil {
		return "accept " + id.User
	}
	return verdict.Outcome.String() + " " + verdict.Detail
}

func expect(t *testing.T, a auth.Authenticator, attempt auth.Attempt, want string) {
	t.Helper()
	if got := says(t, a, attempt); !strings.Contains(got, want) || strings.Contains(got, secret) {
		t.Errorf("%s: got %q, want %q", attempt.User, got, want)
	}
}

// The conformance tests are not parallel, because the suite counts goroutines.
func TestConformanceOnSQLite(t *testing.T) { conform(t, "sqlite", sqliteFile(t)) }

func TestConformanceOnServers(t *testing.T) {
	for _, c := range []struct {
		database, list string
		kind           dbserver.Kind
		narrow         string // a type that cannot hold every token
	}{
		{"postgres", "JSONB", dbserver.Postgres, "UUID"},
		{"mysql", "JSON", dbserver.MariaDB, "VARCHAR(50) CHARACTER SET latin1"},
	} {
		t.Run(c.database, func(t *testing.T) {
			s := testdb.Start(t, c.kind)
			execute := func(statements ...string) {
				if err := s.Execute(t.Context(), statements...); err != nil {
					t.Fatal(err)
				}
			}
			execute(users(c.list)...)
			conform(t, c.database, s.DSN)

			if c.database == "postgres" { // whose errors quote parameters
				const query = byName + " AND 1 = (:password || name)::int"
				quoting, _ := authtest.Open(t, cheapDecoy{}, settings(c.database, s.DSN, query))
				expect(t, quoting, login("ann"), "[REDACTED]")
			}

			expiring := "SELECT password_hash, true AS allow_responses, TIMESTAMP '2100-01-01 00:00:00' AS expires, " +
				"2000000000 AS max_payload, publish AS tags " +
				"FROM users WHERE name = :user AND COALESCE(:client_id, name) = name"
			id := identityOf(t, settings(c.database, s.DSN, expiring), login("ann"))
			hasLimitAndTag := id.Limits.MaxPayload == 2e9 && len(id.Tags) == 1
			if id.Expires.Unix() != year2100 || id.Permissions.Responses == nil || !hasLimitAndTag {
				t.Errorf("got %+v", id)
			}

			execute("CREATE TABLE tokens (name TEXT, token " + c.narrow + ")")
			const byToken = "SELECT name AS user FROM tokens WHERE token = :token"
			tokens, _ := authtest.Open(t, Driver{}, settings(c.database, s.DSN, byToken))
			expect(t, tokens, auth.Attempt{Token: "\U0001F511"}, "not mine")

			a, _ := authtest.Open(t, cheapDecoy{}, settings(c.database, s.DSN, byName))
			expect(t, a, login("ann"), "accept")
			execute("DELETE FROM users WHERE name = 'ann'")
			expect(t, a, login("ann"), "not mine")
			s.Kill()
			late, _ := authtest.Open(t, cheapDecoy{}, settings(c.database, s.DSN, byName))
			expect(t, late, login("o'hara"), "error")
			if err := s.Run(); err != nil {
				t.Fatal(err)
			}
			expect(t, late, login("o'hara"), "accept")
		})
	}
}

func TestAQueryCanSetEveryFieldOfAnIdentity(t *testing.T) {
	t.Parallel()
	file := sqliteFile(t)
	identities.CheckBackend(t, func(object string) (auth.Verdict, error) {
		var members map[string]json.RawMessage
		if err := json.Unmarshal([]byte(object), &members); err != nil {
			return auth.Verdict{}, err
		}
		columns := "password_hash"
		for name := range members {
			columns += fmt.Sprintf(", '%s' ->> '%s' AS %[2]s", object, name)
		}
		query := "SELECT " + columns + " FROM users WHERE name = :user"
		a, _ := authtest.Open(t, Driver{}, settings("sqlite", file, query))
		return a.Authenticate(t.Context(), new(login(identities.User)))
	})
}

func TestTheColumnsMustBeKnownAndCheckASecret(t *testing.T) {
	t.Parallel()
	file := sqliteFile(t)
	attempt := auth.Attempt{User: "ann", Password: secret, Token: "ann"}
	for query, want := range map[string]string{
		"SELECT Password_Hash, 'Ann' AS user FROM users WHERE name = :user":        "accept Ann",
		"SELECT name AS user FROM users WHERE name = :token":                       "accept ann",
		"SELECT account FROM users WHERE name = :user AND name != :password":       "accept ann",
		"SELECT account FROM users WHERE name = :user":                             "checks no secret",
		"SELECT account FROM users WHERE name = :token":                            "must return the column user",
		"SELECT password_hash, NULL AS user FROM users WHERE name = :user":         "user is empty or null",
		"SELECT password_hash, '' AS publish FROM users WHERE name = :user":        "publish must be a JSON list",
		"SELECT password_hash, publish AS pub FROM users WHERE name = :user":       `the column "pub"`,
		"SELECT password_hash, publish, publish FROM users WHERE name = :user":     `"publish" twice`,
		"SELECT password_hash FROM people WHERE name = :user":                      "no such table",
		"UPDATE users SET account = '' WHERE name = :user RETURNING password_hash": "readonly",
	} {
		a, _ := authtest.Open(t, Driver{}, settings("sqlite", file, query))
		expect(t, a, attempt, want)
	}
}

func TestASQLiteFileIsNeverCreatedAndMayBeReplaced(t *testing.T) {
	t.Parallel()
	file := sqliteFile(t)
	a, _ := authtest.Open(t, Driver{}, settings("sqlite", file, byName))
	expect(t, a, login("ann"), "accept")
	if err := os.Rename(sqliteFile(t, "DELETE FROM users WHERE name = 'ann'"), file); err != nil {
		t.Fatal(err)
	}
	expect(t, a, login("ann"), "not mine")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	expect(t, a, login("ann"), "error")
	parsed, err := conformance.Settings(t, table, settings("sqlite", file, byName))
	if err == nil {
		_, err = Driver{}.Open(t.Context(), parsed, new(conformance.Host))
	}
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("opening without the file: %v", err)
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("the file was created")
	}
}

// A call whose context has ended fails exactly if it would compute a hash.
func TestAHashIsComputedForEveryNewLoginButNotForARecheck(t *testing.T) {
	t.Parallel()
	opened, _ := authtest.Open(t, Driver{}, settings("sqlite", sqliteFile(t), byName))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		name, stored string
		before       *auth.Identity
		computes     bool
	}{
		{"no row", "", nil, true},
		{"an unusable hash", "!", nil, true},
		{"a hash", hash, nil, true},
		{"the same hash again", hash, &auth.Identity{Proof: proof(hash)}, false},
		{"a changed hash", hash, &auth.Identity{Proof: proof("other")}, true},
	} {
		attempt := &auth.Attempt{Password: secret, Before: c.before}
		_, err := opened.(*authenticator).checkPassword(ended, attempt, c.stored)
		if errors.Is(err, context.Canceled) != c.computes {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestARecheckOfAnotherEntrysUserComputesNoDecoy(t *testing.T) {
	t.Parallel()
	opened, _ := authtest.Open(t, Driver{}, settings("sqlite", sqliteFile(t), byName))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	attempt := &auth.Attempt{Password: secret, Recheck: true}
	if _, err := opened.(*authenticator).checkPassword(ended, attempt, ""); err != nil {
		t.Error(err)
	}
}

func TestClientsWithTheSameCredentialsShareAHash(t *testing.T) {
	t.Parallel()
	v := newVerifier()
	for _, computed := range []string{hash, firstDecoy} { // the second would not match
		parsed, err := password.Parse(computed)
		if err != nil {
			t.Fatal(err)
		}
		if matches, err := v.verify(t.Context(), new(login("ann")), hash, parsed); !matches {
			t.Errorf("%s: %v", computed, err)
		}
	}
}

func identityOf(t *testing.T, settings string, attempt auth.Attempt) *auth.Identity {
	t.Helper()
	a, _ := authtest.Open(t, Driver{}, settings)
	verdict, err := a.Authenticate(t.Context(), &attempt)
	if verdict.Identity == nil {
		t.Fatalf("%s: %+v, %v", settings, verdict, err)
	}
	return verdict.Identity
}

func TestThePlaceholderIsTheRowsUserAsOneToken(t *testing.T) {
	t.Parallel()
	const query = `SELECT 'ann.lee' AS user, '["users.{{user()}}.>"]' AS publish, NULL AS expires WHERE :token = 't'`
	id := identityOf(t, settings("sqlite", sqliteFile(t), query), auth.Attempt{User: "boss", Token: "t"})
	if id.Permissions.Publish.Allow[0] != "users.ann%2Elee.>" || !id.Expires.IsZero() {
		t.Errorf("got %+v until %v", id.Permissions, id.Expires)
	}
}

func TestAQueryGetsTheCertificateAndTheClientID(t *testing.T) {
	t.Parallel()
	const query = "SELECT concat_ws(' ', :cert_subject, :cert_common_name, :cert_alt_names, " +
		"coalesce(:client_id, 'none')) AS user"
	a, _ := authtest.Open(t, Driver{}, settings("sqlite", sqliteFile(t), query))
	state := &auth.TLSState{PeerCertificates: []*x509.Certificate{
		{Subject: pkix.Name{CommonName: "door"}, DNSNames: []string{"door.test"}},
	}}
	expect(t, a, auth.Attempt{Type: auth.MQTT, Name: "d1", TLS: state}, `accept CN=door door ["door.test"] d1`)
	expect(t, a, auth.Attempt{Name: "d1", TLS: state}, `accept CN=door door ["door.test"] none`)
	expect(t, a, auth.Attempt{Type: auth.MQTT, Name: "d1", TLS: new(auth.TLSState)}, "not mine")
}

func TestAQueryBlocksADeviceWhoseSubjectHasAnEmailAddress(t *testing.T) {
	t.Parallel()
	const query = "SELECT :cert_common_name AS user WHERE :cert_subject NOT IN " +
		"('CN=door,O=Acme,1.2.840.113549.1.9.1=#0c03614062')"
	a, _ := authtest.Open(t, Driver{}, settings("sqlite", sqliteFile(t), query))
	ca := certstest.NewAuthority(t, "devices")
	for email, want := range map[string]string{"a@b": "not mine", "a@c": "accept door"} {
		leaf := ca.Issue(t, certstest.Named("emailAddress="+email, "CN=door", "O=Acme")).Certificate.Leaf
		expect(t, a, auth.Attempt{TLS: &auth.TLSState{PeerCertificates: []*x509.Certificate{leaf}}}, want)
	}
}

func TestAnUnquotedUserOnPostgreSQLIsRefused(t *testing.T) {
	t.Parallel()
	for query, isRefused := range map[string]bool{
		`SELECT user FROM t WHERE k = :token`:                         true,
		`SELECT a AS "b", USER AS user FROM t WHERE k = :token`:       true,
		`SELECT password_hash FROM t WHERE user = :user`:              true,
		`SELECT "user", 'user' FROM users WHERE user_id = :user`:      false,
		`SELECT t.user, name AS user FROM t WHERE k = :token -- user`: false,
		`SELECT current_user AS user FROM t WHERE k = :token`:         false,
	} {
		_, err := parseQuery(query, dialects["postgres"])
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "database role") {
			t.Errorf("%s: got %v", query, err)
		}
	}
}

func TestWhatFollowsTheFirstResultOfAProcedureCounts(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	for name, after := range map[string]string{
		"plain": "DO 0", "failing": "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'blocked'", "twice": "SELECT 0",
	} {
		err := s.Execute(t.Context(),
			fmt.Sprintf("CREATE PROCEDURE login_%s(token TEXT) BEGIN SELECT 'ann' AS user; %s; END", name, after),
			fmt.Sprintf("CREATE PROCEDURE decide_%s(subject TEXT) BEGIN SELECT 1; %s; END", name, after))
		if err != nil {
			t.Fatal(err)
		}
		a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"database": "mysql", "dsn": %q, `+
			`"query": "CALL login_%[2]s(:token)", "authorize_query": "CALL decide_%[2]s(:subject)"}`, s.DSN, name))
		verdict, loginErr := a.Authenticate(t.Context(), &auth.Attempt{Token: "t"})
		decision, decisionErr := a.(auth.Authorizer).Authorize(t.Context(), &auth.Request{Subject: "a"})
		passes := name == "plain"
		if (loginErr == nil) != passes || (verdict.Outcome == auth.Accept) != passes {
			t.Errorf("%s: the login got %+v, %v", name, verdict, loginErr)
		}
		if (decisionErr == nil) != passes || (decision.Outcome == auth.Accept) != passes {
			t.Errorf("%s: the question got %+v, %v", name, decision, decisionErr)
		}
	}
}

// silentConnector never completes a connection.
type silentConnector struct{ driver.Connector }

func (silentConnector) Connect(ctx context.Context) (driver.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestConnectingWithoutADeadlineStillEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, err := timedConnector{silentConnector{}}.Connect(t.Context())
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}
