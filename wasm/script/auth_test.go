//go:build !slim

package script

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/identities"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func loadAuth(tb testing.TB, path, beside string) *artefact.Plugin {
	tb.Helper()
	settings, err := conformance.Settings(tb, Runtime{}.Options(), beside)
	if err != nil {
		tb.Fatal(err)
	}
	a := &artefact.Artefact{Name: "auth/door", Location: path, Settings: settings, Cache: codeCache(tb)}
	p, err := Runtime{}.Load(tb.Context(), a)
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// withKeys is a driver whose host has the bucket AUTH/keys, and a service that is down.
type withKeys struct{ auth.Driver }

func (d withKeys) Open(ctx context.Context, s *option.Settings, h host.Host) (auth.Authenticator, error) {
	return d.Driver.Open(ctx, s, keysHost{h, host.ServicesOf(h)})
}

type keysHost struct {
	host.Host
	host.Services
}

var doorKeys = map[string]string{
	digest("key-of-ann"): `{"user": "ann"}`, digest("key-of-bob"): `{"user": "bob", "blocked": true}`,
	digest("key-of-no-user"): `{}`, digest("key-of-no-json"): `s3cret-value`,
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

func (keysHost) Lookup(_ context.Context, _, key string) ([]byte, bool, error) {
	value, found := doorKeys[key]
	return []byte(value), found, nil
}

func (keysHost) Ask(context.Context, host.Request) ([]byte, error) { return nil, errors.New("down") }

const doorScript = "../../sdk/guest/typescript/door.ts"

func TestAuthScriptConforms(t *testing.T) {
	ann := &auth.Identity{User: "ann", Key: "ann", Renamed: true, Account: "APP", Permissions: &auth.Permissions{
		Publish:   auth.Subjects{Allow: []string{"users.ann.>"}},
		Subscribe: auth.Subjects{Allow: []string{"_INBOX.user-ann.>"}},
	}}
	authtest.Run(t, authtest.Suite{
		Driver: withKeys{loadAuth(t, doorScript, `{"limits": {"timeout": "1m"}}`).Auth}, Settings: "{}",
		Cases: []authtest.Case{
			{Name: "known", Attempt: auth.Attempt{Token: "key-of-ann"}, Outcome: auth.Accept, Identity: ann},
			{Name: "blocked", Attempt: auth.Attempt{Token: "key-of-bob"}, Outcome: auth.Reject},
			{Name: "no user", Attempt: auth.Attempt{Token: "key-of-no-user"}, Outcome: auth.Reject},
			{Name: "no JSON", Attempt: auth.Attempt{Token: "key-of-no-json"}, Outcome: auth.Reject},
			{Name: "unknown", Attempt: auth.Attempt{Token: "another-key"}, Outcome: auth.NotMine},
			{Name: "no token", Attempt: auth.Attempt{User: "ann", Password: "password"}, Outcome: auth.NotMine},
		},
	})
}

func TestAScriptCanSetEveryFieldOfAnIdentity(t *testing.T) {
	t.Parallel()
	script := writeScript(t, `export default ({user, client}) => ({user, ...JSON.parse(client)})`)
	a, _ := authtest.Open(t, loadAuth(t, script, `{"limits": {"timeout": "1m"}}`).Auth, "{}")
	identities.CheckBackend(t, func(object string) (auth.Verdict, error) {
		return a.Authenticate(t.Context(), &auth.Attempt{User: identities.User, Name: object})
	})
}

// authEvaluator runs the body of a function that the client's name holds.
const authEvaluator = `const shared = {calls: 0, first: Math.random()};
export default (attempt, ctx) => new Function("attempt", "ctx", "shared", attempt.client)(attempt, ctx, shared);`

// openEvaluator returns a function that describes the result of a function's body in one line, and the host.
func openEvaluator(t *testing.T) (func(body string) string, *conformance.Host) {
	const beside = `{"limits": {"instances": 1, "timeout": "1m", "fuel": 100000000}, "grants": {"log": true}}`
	a, h := authtest.Open(t, withKeys{loadAuth(t, writeScript(t, authEvaluator), beside).Auth}, "{}")
	return func(body string) string {
		verdict, err := a.Authenticate(t.Context(), &auth.Attempt{
			Name: body, User: "ann", Password: `pass"word`, Token: "t0ken-t0ken", Type: auth.MQTT,
			Remote: netip.MustParseAddrPort("[::1]:4000"),
		})
		id := verdict.Identity
		switch {
		case err != nil:
			return "error: " + err.Error()
		case id == nil:
			return verdict.Outcome.String() + ": " + verdict.Detail
		case id.Permissions != nil:
			return fmt.Sprintf("%s %#v %#v", id.User, id.Permissions.Publish.Allow, id.Permissions.Subscribe.Allow)
		case !id.Expires.IsZero():
			return fmt.Sprint(id.User, " until ", id.Expires.Unix())
		}
		return id.User
	}, h
}

func TestOnlyAnObjectWithAUserAccepts(t *testing.T) {
	t.Parallel()
	run, _ := openEvaluator(t)
	for body, want := range map[string]string{
		`return`:                                                          "not mine: ",
		`return Promise.resolve()`:                                        "not mine: ",
		`return {user: "a"}`:                                              "a",
		`return Promise.resolve({user: "a"})`:                             "a",
		`return {user: "a", publish: []}`:                                 "a []string{} []string(nil)",
		`return {user: "a", subscribe: ["a,b"]}`:                          `a []string(nil) []string{"a,b"}`,
		`return {user: "a", expires: 4e9}`:                                "a until 4000000000",
		`return {user: "a", expires: new Date(4e12)}`:                     "a until 4000000000",
		`ctx.reject("no"); return {user: "a"}`:                            "reject: no",
		`ctx.reject(""); return {user: "a"}`:                              "reject: ",
		`throw ctx.reject("no")`:                                          "reject: script error: no ...",
		`return {user: ctx.sha256("")}`:                                   digest(""),
		`return {user: attempt.address + attempt.connection}`:             "::1MQTT",
		`return {user: ctx.hmac("Jefe", "what do ya want for nothing?")}`: "5bdcc146bf60754e6a04242608957...",

		`return ctx.ask("A/b")`:                   "error: Error: down ...",
		`for (;;);`:                               "error: ...",
		`ctx.verifyPassword("plain", "plain")`:    "reject: script error: Error: the password hash is not...",
		`return {user: "a", publsh: []}`:          `reject: script error: TypeError: the result has the unknown...`,
		`return {user: "a", publish: undefined}`:  "reject: script error: TypeError: publish must be a list, not...",
		`return {user: "a", expires: Date.now()}`: "reject: script error: RangeError: expires must be a Date...",
	} {
		expect(t, []string{run(body)}, want)
	}
	for _, result := range []string{
		`null`, `true`, `false`, `0`, `"ann"`, `[]`, `[{user: "a"}]`, `{}`, `attempt`, `() => {}`, `new Map()`,
		`{user: ""}`, `{user: null}`, `{user: 7}`, `{user: ["a"]}`, `{user: "a\n"}`, `{user: "\ud800"}`,
		`{user: Promise.resolve("a")}`, `Promise.reject()`, `new Promise(() => {})`, `Object.create({user: "a"})`,
		`{user: "a", account: undefined}`, `{user: "a", account: ""}`, `{user: "a", account: null}`,
		`{user: "a", publish: null}`, `{user: "a", publish: ""}`, `{user: "a", publish: {}}`,
		`{user: "a", publish: '["a"]'}`, `{user: "a", publish: '{"deny":["a"]}'}`,
		`{user: "a", publish: {deny: undefined}}`, `{user: "a", publish: {allow: [], dny: []}}`,
		`{user: "a", publish: {deny: '["a"]'}}`, `{user: "a", allow_responses: null}`,
		`{user: "a", allow_responses: {max: 1.5}}`, `{user: "a", allow_responses: {expires: "1m-"}}`,
		`{user: "a", allow_responses: {expires: ""}}`, `{user: ctx.subjectToken(undefined)}`,
		`{user: "a", subscribe: [undefined]}`, `{user: "a", subscribe: new Array(1)}`, `{user: "a", subscribe: [""]}`,
		`{user: "a", publish: {deny: "a.{{user()}}"}}`, `{user: "a", subscribe: ["_INBOX.{{user()}}.>"]}`,
		`{user: "a", expires: 0}`, `{user: "a", expires: "1"}`, `{user: "a", expires: new Date("x")}`,
		`{user: "a", get publish() { throw 1 }}`, `ctx.kv("AUTH/keys").get(undefined)`, `ctx.sha256(undefined)`,
		`(Promise.reject(1), {user: "a"})`,
	} {
		if got := run("return " + result); !strings.HasPrefix(got, "reject: script error: ") {
			t.Errorf("%s gives %q", result, got)
		}
	}
}

func TestScriptsEncodeNamesAndReadDurationsAsGoDoes(t *testing.T) {
	t.Parallel()
	const script = `export default (a, ctx) => ({user: ctx.subjectToken(a.user), allow_responses: {expires: a.client}})`
	a, _ := authtest.Open(t, loadAuth(t, writeScript(t, script), `{"limits": {"timeout": "1m"}}`).Auth, "{}")
	proptest.Check(t, func(t *rapid.T) {
		name := rapid.OneOf(rapid.String(), rapid.StringMatching(`(%40|[_a.@\n]|[ -~])*`)).Draw(t, "name")
		limit := time.Duration(rapid.Int64Range(1, 1e14).Draw(t, "limit"))
		verdict, err := a.Authenticate(t.Context(), &auth.Attempt{User: name, Name: limit.String()})
		id := verdict.Identity
		if id == nil || id.User != auth.SubjectToken(name) || id.Permissions.Responses.Expires != limit {
			t.Fatalf("got %+v, %+v, %v", verdict, id, err)
		}
	})
}

func TestAScriptSeesTheCertificateTheClientIDAndRechecks(t *testing.T) {
	t.Parallel()
	const script = `export default (a) => ({user: [a.recheck, a.client_id, a.certificate?.common_name].join()})`
	a, _ := authtest.Open(t, loadAuth(t, writeScript(t, script), `{"limits": {"timeout": "1m"}}`).Auth, "{}")
	state := &auth.TLSState{PeerCertificates: []*x509.Certificate{{Subject: pkix.Name{CommonName: "door"}}}}
	for want, attempt := range map[string]*auth.Attempt{
		"false,,": {Name: "d1"}, "true,,": {Recheck: true}, "false,d1,door": {Type: auth.MQTT, Name: "d1", TLS: state},
	} {
		verdict, err := a.Authenticate(t.Context(), attempt)
		if verdict.Identity == nil || verdict.Identity.User != want {
			t.Errorf("got %+v, %v; want %s", verdict.Identity, err, want)
		}
	}
}

func TestNothingOfOneLoginReachesTheNext(t *testing.T) {
	t.Parallel()
	run, _ := openEvaluator(t)
	const leave = `shared.calls++; globalThis.last = attempt.token; Object.prototype.publish = [">"]; ctx.config.a = 1;`
	const look = `return {user: [shared.calls, typeof last, typeof {}.publish, typeof ctx.config.a].join()}`
	for _, end := range []string{
		`return`, `return ctx.reject()`, `throw 1`, `globalThis.large = "x".repeat(1e7).split("", 1e5)`, `for (;;);`,
	} {
		run(leave + end)
		expect(t, []string{run(look)}, "0,undefined,undefined,undefined")
	}
	const draw = `return {user: String(Math.random())}`
	if first, second := run(draw), run(draw); first == second {
		t.Errorf("two logins draw %s", first)
	}
}

func TestCredentialsAndValuesStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	run, h := openEvaluator(t)
	var said string
	for _, body := range []string{
		`console.log(attempt); ctx.log.warn(attempt.password)`,
		`throw new Error("x".repeat(1988) + attempt.token)`,
		`throw attempt`,
		`ctx.reject("bad " + attempt.password)`,
		`JSON.parse(attempt.token)`,
		`ctx.kv("AUTH/keys").get(ctx.sha256("key-of-no-json")).json()`,
	} {
		said += run(body)
	}
	said += h.Logged()
	for _, secret := range []string{`pass"word`, `pass\"word`, `pass\\\"word`, "t0ken", "s3cret"} {
		if strings.Contains(said, secret) || !strings.Contains(h.Logged(), "REDACTED") {
			t.Errorf("looking for %s in %s", secret, said)
		}
	}
}

func BenchmarkLogin(b *testing.B) {
	a, _ := authtest.Open(b, withKeys{loadAuth(b, doorScript, "{}").Auth}, "{}")
	attempt := &auth.Attempt{Token: "key-of-ann"}
	for b.Loop() {
		verdict, err := a.Authenticate(b.Context(), attempt)
		if err != nil || verdict.Outcome != auth.Accept {
			b.Fatal(verdict, err)
		}
	}
}
