package moduletest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
)

var word = option.Text("word")

const local = "listen: \"127.0.0.1:-1\"\nauthorization { timeout: 30 }\n" + monitored

// withComponent starts a server with a module named "probe", and returns that module's host.
func withComponent(t *testing.T, text string, c func(*module.Host) module.Component, others ...module.Module) (
	s *program.Server, h *module.Host,
) {
	t.Helper()
	probe := module.Module{
		Name: "probe", Options: option.NewTable(word),
		Drivers: host.Drivers{Auth: []auth.Driver{userpass.Driver{}, tlsmap.Driver{}, jwt.Driver{}}},
		New: func(own *module.Host) []module.Component {
			h = own
			return []module.Component{c(h)}
		},
	}
	s, err := program.New(program.Options{Config: local + text, Modules: append(others, probe)})
	if err == nil {
		t.Cleanup(s.Shutdown)
		err = s.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, h
}

func idle(*module.Host) module.Component { return module.Component{} }

func connectThrough(t *testing.T, p nats.InProcessConnProvider, options ...nats.Option) (*nats.Conn, error) {
	nc, err := nats.Connect("", append(options, nats.InProcessServer(p), nats.Timeout(natsgo.Patience))...)
	if err == nil {
		t.Cleanup(nc.Close)
	}
	return nc, err
}

func page(t *testing.T, s *program.Server, path string) string {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(s.MonitorURL() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

func TestCallerKeepsItsAddressAndIsNotInProcess(t *testing.T) {
	t.Parallel()
	s, h := withComponent(t, `accounts { A { users: [{ user: ann, password: secret }
		{ user: inner, password: secret, allowed_connection_types: [IN_PROCESS] }] } }`, idle)
	caller := h.ForCaller(module.Caller{Remote: netip.MustParseAddrPort("192.0.2.7:1234")})
	if _, err := connectThrough(t, caller, nats.UserInfo("inner", "secret")); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a user who is limited to IN_PROCESS: %v", err)
	}
	if _, err := connectThrough(t, caller, nats.UserInfo("ann", "secret")); err != nil {
		t.Fatal(err)
	}
	if connz := page(t, s, "/connz"); !strings.Contains(connz, `"192.0.2.7"`) || !strings.Contains(connz, `"module"`) {
		t.Errorf("/connz shows %s", connz)
	}
	if _, err := h.ForCaller(module.Caller{Type: auth.InProcess})(); err == nil {
		t.Error("a caller can have the type IN_PROCESS")
	}
	s.Shutdown()
	if _, err := connectThrough(t, caller); !errors.Is(err, module.ErrNotAccepting) {
		t.Errorf("after the shutdown: %v", err)
	}
}

func TestWrongPasswordInProcessIsNamed(t *testing.T) {
	t.Parallel()
	s, _ := withComponent(t, `accounts { A { users: [{ user: ann, password: secret }] } }`, idle)
	for range 50 {
		if _, err := connectThrough(t, s, nats.UserInfo("ann", "wrong")); !errors.Is(err, nats.ErrAuthorization) {
			t.Fatal(err)
		}
	}
}

func TestCallerWithoutACertificateCannotUseItsUsersName(t *testing.T) {
	t.Parallel()
	authority := certstest.NewAuthority(t, "Root")
	_, h := withComponent(t, fmt.Sprintf(`tls { %s, ca_file: %q, verify_and_map: true }
		accounts { A { users: [{ user: "CN=ann" }] } }`,
		authority.Issue(t, certstest.Localhost()).Fields(), authority.Pair().CertFile), idle)
	_, err := connectThrough(t, h.ForCaller(module.Caller{}), nats.UserInfo("CN=ann", ""))
	if !errors.Is(err, module.ErrTLS) || h.TLS() == nil {
		t.Errorf("error %v, TLS configuration %v", err, h.TLS() != nil)
	}
	if _, err := connectThrough(t, h.ForAccount("A")); err != nil {
		t.Errorf("for the account: %v", err)
	}
}

func TestModuleActsForAnAccountWithoutAPassword(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	signed := r.Account("A")
	for _, c := range []struct {
		config, account string
		user            nats.Option
	}{
		{`accounts { A { default_permissions: { publish: other }, users: [{ user: ann, password: secret }] }, B {} }`,
			"A", nats.UserInfo("ann", "secret")},
		{r.Memory(signed), signed.Public, signed.User().Option()},
	} {
		var nc *nats.Conn
		var early error
		s, h := withComponent(t, c.config, func(h *module.Host) module.Component {
			return module.Component{
				NeedsTransforms: true,
				Start: func(context.Context, *config.Options) error {
					_, early = h.ForAccount(c.account)()
					return nil
				},
				Listen: func(*config.Options) (err error) {
					nc, err = connectThrough(t, h.ForAccount(c.account), nats.NoReconnect())
					return err
				},
			}
		})
		user := natsgo.Connect(t, s.URL(), c.user)
		sub := natsgo.Subscribe(t, user, "news")
		natsgo.Flush(t, user)
		if err := s.ReloadConfig(local + c.config); err != nil {
			t.Fatal(err)
		}
		natsgo.Publish(t, nc, "news", "hello")
		natsgo.Expect(t, sub, "news", "hello")
		if connz := page(t, s, "/connz?auth=true"); !strings.Contains(connz, `"module:probe"`) {
			t.Errorf("/connz shows %s", connz)
		}
		_, err := h.ForAccount("absent")()
		if err == nil || !strings.Contains(err.Error(), `"absent"`) || !errors.Is(early, module.ErrNotAccepting) {
			t.Errorf("an unknown account: %v; from Start: %v", err, early)
		}
	}
}

func TestComponentsHealthFailsTheFullCheckOnly(t *testing.T) {
	t.Parallel()
	var well atomic.Bool
	s, _ := withComponent(t, "", func(*module.Host) module.Component {
		return module.Component{Health: func() error {
			if well.Load() {
				return nil
			}
			return errors.New("the webhook is down")
		}}
	})
	if got := page(t, s, "/healthz"); !strings.HasPrefix(got, "503") || !strings.Contains(got, "probe: the webhook") {
		t.Errorf("/healthz: %s", got)
	}
	for _, check := range []string{"js-enabled-only", "js-server-only"} {
		if got := page(t, s, "/healthz?"+check+"=true"); !strings.HasPrefix(got, "200") {
			t.Errorf("%s: %s", check, got)
		}
	}
	well.Store(true)
	if got := page(t, s, "/healthz"); !strings.HasPrefix(got, "200") {
		t.Errorf("/healthz: %s", got)
	}
}

// keeper reads its word at the start, and has no Prepare.
func keeper(steps *[]string) func(*module.Host) module.Component {
	return func(h *module.Host) module.Component {
		return module.Component{
			Start: func(_ context.Context, o *config.Options) error {
				*steps = append(*steps, word.Get(h.Settings(o)))
				if word.Get(h.Settings(o)) == "bad" {
					return errors.New("a bad word")
				}
				return nil
			},
			Stop: func(context.Context) { *steps = append(*steps, "stop") },
		}
	}
}

func withWord(text string) string { return "modules { probe { word: " + text + " } }\n" }

func TestReloadRestartsAModuleWithoutPrepareIfItsSettingsChange(t *testing.T) {
	t.Parallel()
	var steps []string
	s, _ := withComponent(t, withWord("one"), keeper(&steps))
	for _, step := range []struct{ config, health string }{
		{"\n\nmax_payload: 100\n" + withWord("one"), "200"}, {withWord("two"), "200"},
		{withWord("bad"), "503"}, {withWord("three"), "200"},
	} {
		err := s.ReloadConfig(local + step.config)
		if got := page(t, s, "/healthz"); !strings.HasPrefix(got, step.health) || (err == nil) != (step.health == "200") {
			t.Errorf("%s: error %v, /healthz %s", step.config, err, got)
		}
	}
	if got, want := strings.Join(steps, " "), "one stop two stop bad stop three"; got != want {
		t.Errorf("steps %q, want %q", got, want)
	}
}

func TestReloadIsRefusedIfAChangedModuleCannotRestart(t *testing.T) {
	t.Parallel()
	dependent := module.Module{Name: "user", Needs: []string{"probe"}, New: func(*module.Host) []module.Component {
		return []module.Component{{}}
	}}
	for reason, c := range map[string]struct {
		change func(*module.Component)
		others []module.Module
	}{
		"neither Prepare nor Stop": {change: func(c *module.Component) {
			c.Stop = nil
			c.Listen = func(*config.Options) error { return nil }
		}},
		"before parts of the core":  {change: func(c *module.Component) { c.Stage = module.BeforeBroker }},
		"module user depends on it": {change: func(*module.Component) {}, others: []module.Module{dependent}},
	} {
		var steps []string
		s, _ := withComponent(t, withWord("one"), func(h *module.Host) module.Component {
			component := keeper(&steps)(h)
			c.change(&component)
			return component
		}, c.others...)
		err := s.ReloadConfig(local + withWord("two"))
		if err == nil || !strings.Contains(err.Error(), reason) || len(steps) != 1 {
			t.Errorf("error %v after the steps %q, want %q", err, steps, reason)
		}
	}
}
