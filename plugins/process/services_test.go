package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

func init() {
	drivers := plugin.Drivers{Auth: echoDriver{}, Transform: clerkDriver{}, Storage: memory.Driver{}}
	behaviours["serves all"] = func() { plugin.Serve(drivers) }
	behaviours["listens"] = func() {
		_ = os.Unsetenv(proto.Handshake.MagicCookieKey)
		os.Exit(plugin.Run(drivers, append([]string{"listen"}, os.Args[2:]...), os.Stdout, os.Stderr))
	}
}

// useHost makes the call of the host that a word names, and describes the result.
func useHost(ctx context.Context, h host.Host, call, account string) string {
	var result any
	var err error
	switch call {
	case "lookup":
		var value []byte
		value, _, err = host.ServicesOf(h).Lookup(ctx, "bucket", "key")
		result = string(value)
	case "increment":
		result, err = host.ServicesOf(h).Increment(ctx, "key", 2, time.Minute)
	case "ask", "ask-with-deadline":
		if call == "ask-with-deadline" {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Hour)
			defer cancel()
		}
		var body []byte
		body, err = h.Ask(ctx, host.Request{Account: account, Subject: call, Body: []byte("question")})
		result = string(body)
	case "ask-in-latin1":
		_, err = h.Ask(ctx, host.Request{Account: account, Subject: "caf\xe9"})
	case "announce-in-latin1":
		err = h.Announce(host.Change{Key: "caf\xe9"})
	case "server":
		var server host.Server
		server, err = h.Server()
		result = server.Name
	}
	switch {
	case errors.Is(err, host.ErrNotGranted):
		return "not granted"
	case err != nil:
		return "failed"
	}
	return fmt.Sprint(result)
}

// echoDriver is an authenticator that puts its arguments into its results. The account "bad" fails with the password.
type echoDriver struct{}

func (echoDriver) Describe() auth.Description {
	return auth.Description{
		Name: "echo", Reads: []auth.AttemptField{auth.ReadsUser}, Options: settingsTable, Tick: time.Hour,
		Capabilities: auth.ResolvesAccounts | auth.KeepsDocuments | auth.Authorizes,
	}
}

func (echoDriver) Open(_ context.Context, s *option.Settings, h host.Host) (auth.Authenticator, error) {
	return echo{h, s.String("password")}, nil
}

type echo struct {
	host     host.Host
	password string
}

func (e echo) failure(account string) error {
	if account != "bad" {
		return nil
	}
	return fmt.Errorf("cannot log in with %s", e.password)
}

func (e echo) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{Outcome: auth.Reject, Detail: useHost(ctx, e.host, a.User, "A")}, e.failure(a.User)
}

func (e echo) Authorize(ctx context.Context, r *auth.Request) (auth.Decision, error) {
	detail := fmt.Sprint(*r, useHost(ctx, e.host, "lookup", ""))
	return auth.Decision{Outcome: auth.Reject, Detail: detail}, e.failure(r.Account)
}

func (e echo) Resolve(_ context.Context, account string) (*auth.Account, error) {
	return &auth.Account{Name: account}, e.failure(account)
}

func (e echo) Document(_ context.Context, account string) ([]byte, error) {
	return []byte(account), e.failure(account)
}

func (e echo) Save(_ context.Context, account string, document []byte, by auth.Origin) (auth.Saved, error) {
	return auth.Saved{Account: account + string(document), Skipped: by == auth.Copied,
		Changed: true}, e.failure(account)
}

func (echo) List(context.Context) ([]auth.Kept, error) {
	return []auth.Kept{{Account: "A", Sum: [32]byte{7}}}, nil
}

func (e echo) Delete(_ context.Context, request []byte) (auth.Deleted, error) {
	return auth.Deleted{By: "operator", Accounts: []string{string(request)}, Failed: 2}, e.failure(string(request))
}

func (e echo) Tick(context.Context) error { return e.failure("bad") }
func (echo) Close(context.Context) error  { return nil }

// clerkDriver is a transform that makes the host call in each payload, and rejects the message with the result.
type clerkDriver struct{}

func (clerkDriver) Describe() transform.Description {
	return transform.Description{Name: "clerk", Hooks: transform.OnPublish, Reads: transform.Payload,
		Options: settingsTable}
}

func (clerkDriver) Open(_ context.Context, _ *option.Settings, h host.Host) (transform.Transformer, error) {
	return clerk{h}, nil
}

type clerk struct{ host host.Host }

func (clerk) Close(context.Context) error { return nil }

func (c clerk) Transform(ctx context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		call, account, _ := strings.Cut(strings.Trim(string(m.Payload), "<>"), "@")
		a.Reject(useHost(ctx, c.host, call, account))
	}
	return nil
}

// generousHost grants all services. Their results show the caller's context.
type generousHost struct{ *conformance.Host }

type callerKey struct{}

func newGenerousHost() generousHost {
	h := generousHost{new(conformance.Host)}
	h.AnswerWith(func(ctx context.Context, _ host.Server, r host.Request) ([]byte, error) {
		if r.Subject == "ask-with-deadline" {
			deadline, _ := ctx.Deadline()
			return fmt.Append(nil, time.Until(deadline).Round(time.Hour)), nil
		}
		return fmt.Append(nil, string(r.Body), " of ", ctx.Value(callerKey{})), nil
	})
	return h
}

func (generousHost) Lookup(ctx context.Context, bucket, key string) ([]byte, bool, error) {
	return fmt.Append(nil, bucket, "/", key, " for ", ctx.Value(callerKey{})), true, nil
}

func (generousHost) Increment(_ context.Context, _ string, delta int64, ttl time.Duration) (int64, error) {
	return delta + int64(ttl.Seconds()), nil
}

func settingsOf(t *testing.T, table *option.Table, text string) *option.Settings {
	t.Helper()
	settings, err := conformance.Settings(t, table, text)
	must(t, err)
	return settings
}

func loadAll(t *testing.T) *artefact.Plugin {
	t.Helper()
	loaded, _, err := load(t, "serves all", `, "env": {"NAME": "value"}`)
	must(t, err)
	return loaded
}

func TestEveryCallOfAnAuthenticatorReachesItsProcess(t *testing.T) {
	t.Parallel()
	loaded := loadAll(t)
	want(t, "grants", loaded.Grants,
		[]artefact.Grant{{Name: "files"}, {Name: "network"}, {Name: "env NAME", Enforced: true}})
	ctx := context.WithValue(t.Context(), callerKey{}, "the login")
	opened, err := loaded.Auth.Open(ctx, settingsOf(t, settingsTable, `{"password": "hunter2-secret"}`),
		newGenerousHost())
	must(t, err)
	a := opened.(*authenticator)
	for call, result := range map[string]string{
		"lookup": "bucket/key for the login", "increment": "62", "ask": "question of <nil>", "server": "server",
		"ask-with-deadline": "1h0m0s",
	} {
		verdict, err := a.Authenticate(ctx, &auth.Attempt{User: call})
		want(t, call, []any{verdict.Detail, err}, []any{result, nil})
	}
	request := auth.Request{
		Action: "publish", Subject: "s", Wildcard: true, Queue: "q", User: "u", Account: "A", Tags: []string{"t"},
		Topic: "topic", ClientID: "id",
	}
	decision, err := a.Authorize(ctx, &request)
	want(t, "decision", []any{decision, err}, []any{auth.Decision{
		Outcome: auth.Reject, Detail: fmt.Sprint(request, "bucket/key for the login"),
	}, nil})
	want(t, "calls that may still look up", len(a.scoped.calls), 0)
	_, err = a.Authorize(ctx, &auth.Request{Subject: "caf\xe9"})
	want(t, "a request that cannot be encoded is invalid", outage.IsInvalidVerdict(err), true)
	kept, err := a.List(ctx)
	want(t, "list", []any{kept, err}, []any{[]auth.Kept{{Account: "A", Sum: [32]byte{7}}}, nil})
	calls := func(account string) (results []any, errs []error) {
		add := func(result any, err error) { results, errs = append(results, result), append(errs, err) }
		resolved, err := a.Resolve(ctx, account)
		add(resolved != nil && resolved.Name == account, err)
		add(a.Document(ctx, account))
		add(a.Save(ctx, account, []byte("1"), auth.Copied))
		add(a.Delete(ctx, []byte(account)))
		_, err = a.Authorize(ctx, &auth.Request{Account: account})
		add("", err)
		_, err = a.Authenticate(ctx, &auth.Attempt{User: account})
		add("", err)
		return results, errs
	}
	results, errs := calls("A")
	want(t, "results", []any{results, errors.Join(errs...)}, "[[true [65] {A1 true true} {operator [A] 2}  ] <nil>]")
	_, errs = calls("bad")
	for _, err := range append(errs, a.Tick(ctx)) {
		want(t, fmt.Sprint(err), []bool{hasText(err, "cannot log in with"), hasText(err, "hunter2")}, "[true false]")
	}
	status := loaded.Status()
	want(t, "status", []bool{status.PID > 0, status.Sum == loaded.Sum, status.Memory > 0},
		[]bool{true, true, runtime.GOOS == "linux"})
	must(t, a.Close(ctx))
	_, errs = calls("A")
	_, err = a.List(ctx)
	for _, err := range append(errs, err, a.Tick(ctx)) {
		wantError(t, err, errClosed.Error())
	}
}

func TestTransformUsesTheHostOnlyInTheAccountOfItsBatch(t *testing.T) {
	t.Parallel()
	h := newGenerousHost()
	loaded := loadAll(t)
	opened, err := loaded.Transform.Open(t.Context(), settingsOf(t, settingsTable, "{}"), h)
	must(t, err)
	defer func() { must(t, opened.Close(t.Context())) }()
	for _, test := range []struct{ account, call, result string }{
		{"A", "lookup", "bucket/key for A"},
		{"A", "increment", "62"},
		{"A", "ask@A", "question of A"},
		{"A", "ask-in-latin1@A", "failed"},
		{"A", "announce-in-latin1", "failed"},
		{"B", "ask@A", "not granted"},
		{"", "lookup", "not granted"},
		{"", "increment", "not granted"},
	} {
		batch, answer := batchOf(test.call), new(transform.Answer)
		batch.Account = test.account
		must(t, opened.Transform(context.WithValue(t.Context(), callerKey{}, test.account), batch, answer))
		want(t, test.call+" in "+test.account, string(answer.Result(0, 0).Reason()), test.result)
	}
	want(t, "restarts", loaded.Status().Restarts, 0)
}

func TestStoreInAProcessIsReadAndWrittenAndComesBackAfterAKill(t *testing.T) {
	t.Parallel()
	ctx, loaded, log := t.Context(), loadAll(t), storage.LogID{1}
	s, opening, err := loaded.Storage.Open(ctx, settingsOf(t, loaded.Storage.Describe().Options, "{}"),
		newGenerousHost())
	must(t, err)
	defer func() { _, _ = s.Close(ctx) }()
	done := make(chan error, 1)
	must(t, s.Submit(&storage.Batch{Epoch: opening.Epoch, Number: 1, Ops: []storage.Op{
		{Kind: storage.Create, Log: log},
		{Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: 3, Payload: []byte("record")}}},
		{Kind: storage.Put, Document: storage.Document{Key: []byte("k"), Revision: 1}},
	}}, func(err error) { done <- err }))
	must(t, s.Sync(ctx))
	must(t, <-done)
	var f storage.Frame
	must(t, s.Read(ctx, &storage.Query{Log: log, Fields: storage.AllFields}, &f))
	logs, logsErr := s.Logs(ctx, log, 9)
	all, allErr := s.Documents(ctx, nil, nil, 9)
	none, noneErr := s.Documents(ctx, nil, []byte{}, 9)
	_, checkErr := s.Check(ctx, nil, 1000)
	must(t, errors.Join(logsErr, allErr, noneErr, checkErr))
	want(t, "contents", []any{string(f.Records[0].Payload), logs[0].Last, len(all), len(none)}, "[record 3 1 0]")

	loaded.Storage.(*storageDriver).KillHook()()
	wantError(t, s.Read(ctx, &storage.Query{Log: log}, &f), storage.ErrNoLog.Error())
	want(t, "restarts", loaded.Status().Restarts, 1)
}

func TestAddressIsCheckedWithoutConnecting(t *testing.T) {
	t.Parallel()
	r := NewAddresses()
	for _, test := range []struct{ address, settings, err string }{
		{"unix:/run/plugin.sock", "{}", artefact.ErrNoManifest.Error()},
		{"localhost:4280", "{}", "requires mutual TLS"},
		{"localhost", "{}", "missing port"},
		{"localhost:4280", `{"tls": {"cert_file": "/no/cert", "key_file": "/no/key", "ca_file": "/no/ca"}}`, "/no/"},
	} {
		_, err := r.Inspect(&artefact.Artefact{Location: test.address,
			Settings: settingsOf(t, r.Options(), test.settings)})
		wantError(t, err, test.err)
	}
}

func TestExternalPluginIsReachedOverASocketWithMutualTLS(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("it needs a Unix socket")
	}
	t.Parallel()
	dir := shortdir.New(t)
	files := func(name string) (certificate, key string) {
		made, err := newIdentity()
		must(t, err)
		certificate, key = filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key")
		must(t, errors.Join(os.WriteFile(certificate, made.certificate, 0o600), os.WriteFile(key, made.key, 0o600)))
		return certificate, key
	}
	ours, ourKey := files("broker")
	its, itsKey := files("plugin")
	address, r := "unix:"+filepath.Join(dir, "socket"), NewAddresses()
	loadTrusting := func(ca string) (*artefact.Plugin, error) {
		text := fmt.Sprintf(`{"tls": {"cert_file": %q, "key_file": %q, "ca_file": %q, "server_name": "localhost"}}`,
			ours, ourKey, ca)
		log := new(conformance.Host).Log()
		return r.Load(t.Context(),
			&artefact.Artefact{Location: address, Settings: settingsOf(t, r.Options(), text), Log: log})
	}
	_, err := loadTrusting(its)
	want(t, "a plugin that does not listen is an outage", outage.Is(err), true)

	program, err := os.Executable()
	must(t, err)
	cmd := exec.Command(program, "listens", "-address", address, "-cert", its, "-key", itsKey, "-ca", ours)
	cmd.Env = []string{proto.Handshake.MagicCookieKey + "=set"}
	must(t, cmd.Start())
	stop := func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	defer stop()
	var loaded *artefact.Plugin
	poll.Until(t, func() (err error) {
		loaded, err = loadTrusting(its)
		return err
	})
	_, err = loadTrusting(ours)
	wantError(t, err, "certificate")
	a, err := open(t, loaded, "{}", newGenerousHost())
	must(t, err)
	verdict, err := a.Authenticate(t.Context(), &auth.Attempt{User: "server"})
	want(t, "verdict and grants", []any{verdict.Detail, err, loaded.Grants}, "[server <nil> []]")
	stop()
	_, err = open(t, loaded, "{}", newGenerousHost())
	want(t, "a reload meets an outage", outage.Is(err), true)
	_ = a.Close(t.Context())
}
