//go:build integration && unix

package commands

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const twoAccounts = `accounts {
  SHOP { jetstream: enabled, users: [{ user: shop, password: right }] }
  BANK { jetstream: enabled, users: [{ user: bank, password: right }] }
}
`

// scopedUse is a use of a command that takes an account, an owner or a store, without the flag that names it.
type scopedUse struct {
	command, args string
	stopped       bool     // it runs on a stopped server
	names         []string // what its output must name, whether it succeeds or fails
	mustFail      bool     // its default holds nothing that it could save, check or find
}

// The server of these uses has the accounts SHOP and BANK. Each has a stream and a transform of the same name. The
// streams are in the store "default", and the empty store "lite" is the default one.
var scopedUses = []scopedUse{
	{command: "store inspect", names: []string{"store default", "store lite"}},
	{command: "store backup", args: "--out new.backup", names: []string{`"default"`, `"lite"`}},
	{command: "store backup", args: "--out new.backup", stopped: true, names: []string{`"default"`, `"lite"`}},
	{command: "store verify", stopped: true, names: []string{`"default"`, `"lite"`}, mustFail: true},
	{command: "store repair", args: "--yes", stopped: true, names: []string{`"default"`, `"lite"`}, mustFail: true},
	{
		command: "store export", args: "--stream ORDERS --out new", stopped: true,
		names: []string{"$G", "SHOP", "BANK"}, mustFail: true,
	},
	{
		command: "store export", args: "--log ORDERS --lines", stopped: true,
		names: []string{`"default"`, `"lite"`}, mustFail: true,
	},
	{command: "store import", args: "--from exported", stopped: true, names: []string{"$G", "SHOP"}, mustFail: true},
	{command: "store import", args: "--from orders.jsonl", stopped: true, names: []string{`"lite"`}},
	{command: "store restore", args: "--from all.backup --stream GONE", names: []string{"SHOP", `"lite"`}},
	{
		command: "store restore", args: "--from all.backup --stream GONE", stopped: true,
		names: []string{"SHOP", `"lite"`},
	},
	{command: "store put-back", args: "--from exported", stopped: true, names: []string{`"lite"`}, mustFail: true},
	{command: "store move", args: "--from default --to lite", names: []string{"implicit store"}},
	{
		command: "store reassign", args: "--from $G --to SHOP", stopped: true,
		names: []string{"$G", "BANK"}, mustFail: true,
	},
	{command: "plugin explain", args: "orders.new", names: []string{"$G", "SHOP", "BANK"}},
	{command: "plugin status", names: []string{"SHOP/mask", "BANK/mask"}},
	{command: "plugin history", names: []string{"SHOP/mask", "BANK/mask"}},
	{command: "plugin history", args: "mask", names: []string{"SHOP", "BANK"}, mustFail: true},
	{command: "plugin rollback", args: "mask", names: []string{"SHOP", "BANK"}, mustFail: true},
	{command: "plugin remove", args: "mask", names: []string{"SHOP", "BANK"}, mustFail: true},
	{command: "plugin remove", args: "--all", names: []string{"--owner"}, mustFail: true},
	{command: "plugin logs", args: "mask", names: []string{"SHOP", "BANK"}, mustFail: true},
	{command: "plugin tap", args: "mask", names: []string{"SHOP", "BANK"}, mustFail: true},
	{command: "plugin quarantine", args: "mask", names: []string{"SHOP", "BANK"}, mustFail: true},
	{
		command: "plugin deploy", args: "mask --driver identity --on publish --subjects other",
		names: []string{"all accounts", "SHOP", "BANK"},
	},
}

var scopeFlag = regexp.MustCompile(`(?m)^\s+(--account|--owner|--store) [A-Z]`)

// scopeFlagsOf returns the flags of a command that name an account, an owner or a store, and its whole help.
func scopeFlagsOf(t *testing.T, name string) (flags []string, help string) {
	help = run(t, append(strings.Fields(name), "--help")...).stdout
	return scopeFlagsIn(help), help
}

func scopeFlagsIn(help string) (flags []string) {
	for _, match := range scopeFlag.FindAllStringSubmatch(help, -1) {
		flags = append(flags, match[1])
	}
	return flags
}

func TestEveryCommandWithAScopeHasAUse(t *testing.T) {
	t.Parallel()
	for name, help := range helpOfAllCommands(t) {
		flags := scopeFlagsIn(help)
		if len(flags) > 0 && !slices.ContainsFunc(scopedUses, func(u scopedUse) bool { return u.command == name }) {
			t.Errorf("%s takes %v, and is not in scopedUses", name, flags)
		}
	}
}

// tenantsServer is the server of scopedUses.
type tenantsServer struct {
	*swap
	stopped bool
}

const tenantsConfig = plainJetStream + twoAccounts + "deployments { accounts: [SHOP, BANK] }\n"

// loginAs makes create and expect work in the account of a user.
func (s *swap) loginAs(user string) {
	s.t.Helper()
	var err error
	s.js, err = jetstream.New(natsgo.Connect(s.t, s.URL(user+":right"), nats.NoReconnect()),
		jetstream.WithDefaultTimeout(server.Patience))
	s.check(err)
}

// startAs is start for a configuration with accounts.
func (s *swap) startAs(user, config string) {
	s.t.Helper()
	s.Server = server.Start(s.t, server.Options{Config: config, Dir: s.dir})
	s.loginAs(user)
}

// runLine runs a command in the server's folder.
func (s *swap) runLine(line string) result {
	s.t.Helper()
	return command{args: strings.Fields(line), dir: s.dir}.run(s.t)
}

// paste types a printed command into a shell.
func (h storehouse) paste(t *testing.T, line string) result {
	t.Helper()
	script := `"$0" ` + strings.TrimPrefix(line, "trellis ")
	shell := exec.CommandContext(t.Context(), "sh", "-c", script, server.Binary(t))
	shell.Dir = h.dir
	out, _ := shell.CombinedOutput()
	return result{stdout: string(out), code: shell.ProcessState.ExitCode()}
}

var printedCommand = regexp.MustCompile("(?m)^ +(trellis .*)$|`(trellis [^`]*)`")

// remedies returns the commands that a text prints.
func remedies(text string) (lines []string) {
	for _, match := range printedCommand.FindAllStringSubmatch(text, -1) {
		lines = append(lines, match[1]+match[2])
	}
	return lines
}

func firstRemedy(t *testing.T, text string) string {
	t.Helper()
	lines := remedies(text)
	if len(lines) == 0 {
		t.Fatalf("no command is printed in:\n%s", text)
	}
	return lines[0]
}

// tenantsFolder prepares the stopped server once for all uses.
func tenantsFolder(t *testing.T) string {
	s := &swap{storehouse: storehouse{t.TempDir()}, t: t}
	s.startAs("bank", tenantsConfig)
	for _, account := range []string{"BANK", "SHOP"} {
		s.loginAs(strings.ToLower(account))
		s.create("ORDERS")
		s.runLine("plugin deploy mask --driver identity --on publish --subjects orders.* -c server.conf --owner "+
			account).expect(t, succeeds, account)
	}
	s.create("GONE")
	s.store(t, "backup", "--all", "--out", "all.backup").expect(t, succeeds)
	s.Stop()
	s.store(t, "export", "--account", "SHOP", "--stream", "GONE", "--out", "exported").expect(t, succeeds)
	s.startAs("shop", tenantsConfig+liteBlock)
	s.check(s.js.DeleteStream(t.Context(), "GONE"))
	s.Stop()
	s.write(t, "orders.jsonl", orderLines)
	return s.dir
}

func newTenantsServer(t *testing.T, prepared string, stopped bool) tenantsServer {
	s := tenantsServer{&swap{storehouse: storehouse{t.TempDir()}, t: t}, stopped}
	s.check(os.CopyFS(s.dir, os.DirFS(prepared)))
	s.startAs("shop", tenantsConfig+liteBlock)
	if stopped {
		s.Stop()
	}
	return s
}

// contents describes the streams, and on a running server the transforms, by their account.
func (s tenantsServer) contents() map[string]string {
	found := make(map[string]string)
	var stores []struct {
		Logs []struct {
			Label string
			Count int
		}
	}
	s.check(json.Unmarshal([]byte(s.store(s.t, "inspect", "--json").stdout), &stores))
	for _, store := range stores {
		for _, l := range store.Logs {
			for _, account := range []string{"SHOP", "BANK"} {
				if strings.Contains(l.Label, account+"/") && strings.HasSuffix(l.Label, "messages") {
					found[account+": "+l.Label] = fmt.Sprint(l.Count)
				}
			}
		}
	}
	if s.stopped {
		return found
	}
	for line := range strings.Lines(s.runLine("plugin history -c server.conf").stdout) {
		name, version, _ := strings.Cut(line, " ")
		owner, _, isTenant := strings.Cut(name, "/")
		if !isTenant {
			owner = "all accounts"
		}
		found[owner+": "+name] = strings.Join(strings.Fields(version), " ")
	}
	return found
}

// changedBy returns the accounts whose contents a step changes.
func (s tenantsServer) changedBy(step func()) (accounts []string) {
	before := s.contents()
	step()
	after := s.contents()
	for _, key := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		if account, _, _ := strings.Cut(key, ":"); before[key] != after[key] {
			accounts = append(accounts, account)
		}
	}
	return accounts
}

// pasteRemedies runs what a command has printed, and returns how many of those commands succeed. None may change
// anything: the user has not chosen an account or a store yet.
func (s tenantsServer) pasteRemedies(printed result) (working int) {
	for _, line := range remedies(printed.stdout + printed.stderr) {
		found := strings.Contains(line, " -c /")
		if found && !strings.Contains(line, filepath.Join(filepath.Base(filepath.Dir(s.dir)), filepath.Base(s.dir))) {
			continue // it names the server of another test
		}
		changed := s.changedBy(func() {
			r := s.paste(s.t, line)
			if r.code == succeeds {
				working++
			} else if strings.Contains(line, "--store") && !strings.Contains(line, "--account") {
				working += s.pasteRemedies(r) // the store is chosen first, and then the account
			}
		})
		if len(changed) > 0 {
			s.t.Errorf("the remedy %q changes %v", line, changed)
		}
		s.check(os.RemoveAll(s.path("new")))
	}
	return working
}

func TestCommandsNameWhatTheyCoverAndLeaveOut(t *testing.T) {
	t.Parallel()
	prepared := tenantsFolder(t)
	for _, use := range scopedUses {
		t.Run(fmt.Sprintf("%s %s, stopped %v", use.command, use.args, use.stopped), func(t *testing.T) {
			t.Parallel()
			s := newTenantsServer(t, prepared, use.stopped)
			line := use.command + " " + use.args
			flags, help := scopeFlagsOf(t, use.command)
			changed := s.changedBy(func() {
				for _, flag := range flags {
					if r := s.runLine(line + " -c server.conf " + flag + " TYPO"); r.code == succeeds {
						t.Errorf("%s TYPO is accepted: %v", flag, r)
					}
				}
			})
			if len(changed) > 0 {
				t.Errorf("a wrong name changes %v", changed)
			}
			if strings.Contains(help, "--user ") {
				refused := s.runLine(line + " -s " + s.URL("") + " --user shop --password wrong")
				if refused.code == succeeds {
					t.Errorf("a wrong login succeeds: %v", refused)
				}
				if use.command != "store move" { // only the operator can run it, so its remedy reaches no further
					s.pasteRemedies(refused)
				}
			}

			var r result
			changed = s.changedBy(func() { r = s.runLine(line + " -c server.conf") })
			r.expect(t, r.code, slices.Concat(use.names, changed)...)
			if (r.code != succeeds) != use.mustFail {
				t.Errorf("without the flag: %v", r)
			}
			printed := remedies(r.stderr)
			runsForEver := use.command == "plugin tap"
			if len(printed) > 0 && !runsForEver && s.pasteRemedies(r) == 0 {
				t.Errorf("none of the remedies works: %q", printed)
			}
		})
	}
}

func TestEmptyDefaultStoreIsUsedIfItIsNamed(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Reload(plainJetStream + liteBlock)
	ofDevices := jetstream.StreamConfig{Name: "$MQTT_msgs", Subjects: []string{"$MQTT.msgs.>"}}
	_, err := s.js.CreateStream(t.Context(), ofDevices)
	s.check(err)
	s.store(t, "backup", "--out", "b").expect(t, succeeds, `"default": 3 logs`)
	s.store(t, "backup", "--store", "lite", "--out", "empty").expect(t, succeeds, "0 records")

	s.create("NEW")
	s.Stop()
	s.store(t, "verify").expect(t, succeeds, `store "lite"`, `not checked: store "default"`)
}
