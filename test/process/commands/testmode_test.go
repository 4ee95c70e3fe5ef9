//go:build integration

package commands

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/server"
)

func publicKey(t *testing.T, create func() (nkeys.KeyPair, error)) string {
	t.Helper()
	pair, err := create()
	if err != nil {
		t.Fatal(err)
	}
	key, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestTestModeAndConfigCheckWarnOfSettingsWithoutEffect(t *testing.T) {
	t.Parallel()
	operator := fmt.Sprintf("trusted_keys: %q, resolver: MEMORY\n", publicKey(t, nkeys.CreateOperator))
	account := publicKey(t, nkeys.CreateAccount)
	callout := fmt.Sprintf(
		"authorization { users: [{user: a, password: b}], auth_callout { issuer: %q, auth_users: [a] } }\n", account)
	const websocket = "websocket { port: -1, no_tls: true, authorization { token: t } }\n"
	for config, want := range map[string]string{
		operator + "budgets { accounts { APP { max_cpu: 1 } } }":           `"APP" is not an account's public key`,
		"accounts { APP {} }, budgets { accounts { app { max_cpu: 1 } } }": `did you mean "APP"?`,
		"deployments { max_cpu: 50 }":                                      "deployments: max_cpu has no effect",
	} {
		path := file(t, "server.conf", config)
		tested := run(t, "-t", "-c", path).expect(t, succeeds, "server.conf:", want, "is valid")
		warnings, _, _ := strings.Cut(tested.stderr, "trellis: configuration file")
		if checked := run(t, "config", "check", path); checked.stderr != warnings {
			t.Errorf("config check warns of %q, -t of %q", checked.stderr, warnings)
		}
	}
	for _, config := range []string{
		operator + websocket, callout + "mqtt { port: -1, authorization { user: u, password: p } }",
	} {
		run(t, "-t", "-c", file(t, "server.conf", config)).expect(t, fails, "would have no effect in operator mode")
	}
	for _, config := range []string{websocket, operator + "budgets { accounts { " + account + " { max_cpu: 1 } } }"} {
		r := run(t, "-t", "-c", file(t, "server.conf", config)).expect(t, succeeds, "is valid")
		if strings.Count(r.stderr, "\n") != 1 {
			t.Errorf("%s\nis warned of: %s", config, r.stderr)
		}
	}
}

func TestSettingWithoutEffectDoesNotFailConfigCheck(t *testing.T) {
	t.Parallel()
	const unused, warning = "deployments { max_cpu: 50 }\n", "deployments: max_cpu has no effect"
	r := run(t, "config", "check", file(t, "server.conf", unused)).expect(t, succeeds, warning, "is valid")
	if strings.Count(r.stdout, "\n") != 1 {
		t.Errorf("standard output has more than the result:\n%s", r.stdout)
	}
	run(t, "config", "check", file(t, "server.conf", unused+"auth: [{driver: palmist}]")).
		expect(t, fails, warning, "palmist", "1 error, 0 warnings")
	r = run(t, "config", "check", file(t, "server.conf", "deployments {}")).expect(t, succeeds, "is valid")
	if r.stderr != "" {
		t.Errorf("a file without such a setting is warned of: %s", r.stderr)
	}
}

func TestStartAndReloadWarnOfSettingsWithoutEffect(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "budgets { accounts { FIRST { max_cpu: 1 } } }"})
	s.WaitForAt("WRN", `budgets: accounts: there is no account "FIRST"`)
	s.Reload("budgets { accounts { SECOND { max_cpu: 1 } } }")
	s.WaitForAt("WRN", `budgets: accounts: there is no account "SECOND"`)
}

func TestStoreDirThatIsAFileIsNamed(t *testing.T) {
	t.Parallel()
	path := file(t, "data", "notes")
	below := filepath.Join(path, "a", "b")
	for dir, want := range map[string]string{
		path:  fmt.Sprintf("store_dir %q is a file, not a directory", path),
		below: fmt.Sprintf("store_dir %q cannot be created: %q is a file, not a directory", below, path),
	} {
		config := file(t, "server.conf", fmt.Sprintf("listen: \"127.0.0.1:-1\"\njetstream { store_dir: %q }", dir))
		run(t, "-c", config).expect(t, fails, want)
		run(t, "-t", "-c", config).expect(t, fails, "a start would fail: "+want)
	}
}
