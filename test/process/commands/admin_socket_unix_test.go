//go:build integration && unix

package commands

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestCommandsFindTheServerOfAFileWithoutItsVariables(t *testing.T) {
	t.Parallel()
	for _, socket := range []string{"", "admin_socket: $TRELLIS_TEST_SOCKET"} {
		s := server.Start(t, server.Options{
			Env: []string{"TRELLIS_TEST_KEY=k", "TRELLIS_TEST_SOCKET=admin", "TMPDIR=" + t.TempDir()},
			Config: `jetstream { store_dir: state }
				storage { lite { driver: sqlite, file: lite.db, seal { key: $TRELLIS_TEST_KEY } } }
				` + socket,
		})
		link := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
		if err := os.Symlink(s.Path(""), link); err != nil {
			t.Fatal(err)
		}
		ask := func(args ...string) result { return run(t, append(args, "-c", link+"/server.conf")...) }
		run(t, "request", "-s", s.URL(""), "$JS.API.STREAM.CREATE.S", `{"name":"S"}`).expect(t, succeeds)
		ask("doctor").expect(t, succeeds)
		ask("auth", "test").expect(t, succeeds, "asking the running server")
		ask("store", "inspect").expect(t, succeeds, "store lite (sqlite), serves default", "  stream $G/S\n")
		ask("store", "inspect", "--store", "other").expect(t, fails, `no store "other"`)
		ask("store", "backup", "--out", s.Path("backup")).expect(t, succeeds, "backed up 3 logs")
		ask("config", "reload").expect(t, succeeds, "No option has changed")
		ask("plugin", "list").expect(t, succeeds, "RUNTIME")
		ask("declare", "status").expect(t, succeeds, "All declared objects match")
		s.Write("server.conf", declaring("streams: [{ name: $TRELLIS_TEST_KEY }]"))
		ask("declare", "apply").expect(t, fails, "reload it first")
		s.Write("server.conf", declaring("streams: [{ name: $TRELLIS_TEST_KEY, colour: red }]"))
		ask("declare", "status").expect(t, fails, "colour")
		s.Kill()
		ask("declare", "status").expect(t, fails, "TRELLIS_TEST_KEY")
		ask("config", "reload").expect(t, fails, "no server of this user", "TRELLIS_TEST_KEY")
	}
}

func TestReloadChangesTheAdminSocket(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "admin_socket: true"})
	reload := func(value string) result {
		s.Write("server.conf", "admin_socket: "+value)
		return run(t, "config", "reload", "-c", s.Path("server.conf"))
	}
	exists := func(path string, want bool) {
		t.Helper()
		if _, err := os.Lstat(path); (err == nil) != want {
			t.Errorf("socket %q: %v", path, err)
		}
	}
	reload("first").expect(t, succeeds, "admin_socket: changed")
	reload(`"./first"`).expect(t, succeeds)
	reload("absent/second").expect(t, fails, "cannot listen on the admin socket")
	reload("server.conf").expect(t, fails, "not a socket")
	reload("7").expect(t, fails, "a path or a boolean")
	run(t, "config", "reload", "--socket", s.Path("first")).expect(t, fails, "the reload has failed")
	reload("second").expect(t, succeeds)
	exists(s.Path("first"), false)
	exists(s.Path("second"), true)
	reload("false").expect(t, succeeds)
	exists(s.Path("second"), false)
	reload("true").expect(t, fails, "no server of this user")

	s.Reload("max_payload: 2000")
	poll.Until(t, func() error { return admin.Socket(admin.FindByProcess(t.Context(), s.PID())).Probe(t.Context()) })
	run(t, "config", "reload", "--socket", s.Path("absent"), "--or-signal", strconv.Itoa(s.PID())).
		expect(t, succeeds, "No option has changed")
	socket := admin.FindByProcess(t.Context(), s.PID())
	exists(socket, true)
	s.Stop()
	exists(socket, false)
}

func TestCommandsTellTwoServersWithOneFileApart(t *testing.T) {
	t.Parallel()
	conf := file(t, "shared.conf", "jetstream { store_dir: state }")
	a := server.Start(t, server.Options{Args: []string{"-c", conf}})
	b := server.Start(t, server.Options{Args: []string{"-c", conf}})
	run(t, "request", "-s", b.URL(""), "$JS.API.STREAM.CREATE.B", `{"name":"B"}`).expect(t, succeeds)
	socket := admin.FindByProcess(t.Context(), b.PID())
	atB := func(args ...string) result { return command{args: append(args, "-c", conf), dir: b.Path("")}.run(t) }
	for _, args := range [][]string{{"config", "reload"}, {"doctor"}, {"store", "inspect"}} {
		atB(args...).expect(t, fails, "2 servers run with", socket)
		atB(append(args, "--socket", socket)...).expect(t, succeeds)
	}
	b.Kill()
	atB("store", "inspect").expect(t, succeeds, "$G/B")
	run(t, "config", "reload", "-c", conf).expect(t, succeeds)
	a.WaitFor("Reloaded server configuration")
}

func TestConfigReloadSaysWhatStaysInTheFormerDefaultStore(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: plainJetStream})
	run(t, "request", "-s", s.URL(""), "$JS.API.STREAM.CREATE.S", `{"name":"S"}`).expect(t, succeeds)
	s.Write("server.conf", plainJetStream+liteBlock)
	run(t, "config", "reload", "-c", s.Path("server.conf")).
		expect(t, succeeds, `store "default" keeps stream "$G/S"`, "`move_from: default`")
}

func TestCommandWithoutAccessPrintsTheOneThatWorks(t *testing.T) {
	t.Parallel()
	commands := [][]string{
		{"doctor"}, {"doctor", "--json", "--all"}, {"config", "reload"}, {"plugin", "status"},
		{"plugin", "explain", "orders.new"},
	}
	for _, users := range []string{
		"",
		"authorization { user: ann, password: other }",
		"authorization { users: [{ user: ann, password: s3cret }] }",
	} {
		s := server.Start(t, server.Options{Config: plainJetStream + "\n" + users})
		folder := filepath.Join(filepath.Base(filepath.Dir(s.Path(""))), filepath.Base(s.Path("")))
		for _, args := range commands {
			refused := run(t, append(args, "-s", s.URL(""), "--user=ann", "--pass", "s3cret")...).expect(t, fails)
			lines := strings.Split(refused.stderr, "\n")
			i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, folder) })
			if i < 0 || strings.Contains(refused.stderr, "s3cret") || !strings.Contains(lines[i], args[len(args)-1]) {
				t.Fatalf("%q with %q printed:\n%s", args, users, refused.stderr)
			}
			run(t, strings.Fields(lines[i])[1:]...).expect(t, succeeds)
		}
	}
}

func TestOwnerThatIsEmptyOrRepeatedChangesNothing(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: plainJetStream + `
		accounts { A {}, B {}, SYS { users: [{ user: sys, password: sys }] } }, system_account: SYS
		deployments { accounts: [A, B] }`})
	asOperator := func(command string, more ...string) []string {
		return append([]string{"plugin", command, "same", "-s", s.URL("sys:sys")}, more...)
	}
	deploy := asOperator("deploy", "--driver", "identity", "--on", "publish", "--subjects", "orders")
	run(t, append(deploy, "--owner", "")...).expect(t, misused, "--owner is empty")
	run(t, append(deploy, "--owner", "A", "--owner", "B")...).expect(t, misused, "one --owner")
	run(t, deploy...).expect(t, succeeds, "version 1")
	run(t, asOperator("remove", "--owner", "")...).expect(t, misused, "--owner is empty")
	run(t, asOperator("remove")...).expect(t, succeeds)
}

func TestRemedyForAWrongPasswordDoesNotDeployToEveryAccount(t *testing.T) {
	t.Parallel()
	server.Start(t, server.Options{Config: "deployments {}"})
	s := server.Start(t, server.Options{Config: plainJetStream + `
		accounts { A { users: [{ user: ann, password: right }] }, B { users: [{ user: bob, password: right }] } }
		deployments { accounts: [A, B] }`})
	refused := run(t, "plugin", "deploy", "same", "--driver", "identity", "--on", "publish", "--subjects", "orders",
		"-s", s.URL(""), "--user=ann", "--pass", "wrong", "--owner", "").expect(t, fails)
	if printed := remedies(refused.stderr); len(printed) != 1 {
		t.Errorf("the remedies are not for that server alone: %q", printed)
	}
	folder := filepath.Join(filepath.Base(filepath.Dir(s.Path(""))), filepath.Base(s.Path("")))
	lines := strings.Split(refused.stderr, "\n")
	i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, folder) })
	if i < 0 {
		t.Fatalf("there is no remedy:\n%s", refused.stderr)
	}
	run(t, strings.Fields(lines[i])[1:]...).expect(t, fails, "ACCOUNT")
	run(t, strings.Fields(strings.Replace(lines[i], "ACCOUNT", "A", 1))[1:]...).expect(t, succeeds)
}
