//go:build integration

package commands

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// every is every command, as it is called.
var every = []string{
	"config", "config check", "config show", "config convert", "config docs",
	"passwd", "nkey", "pub", "sub", "request", "bench", "bench pub", "bench sub", "bench request",
	"auth", "auth test", "top", "build", "health", "account-server", "version", "completion",
}

// helpOfAllCommands walks the program's commands, and returns the help of each by its name.
func helpOfAllCommands(t *testing.T) map[string]string {
	all := map[string]string{}
	var walk func(words ...string)
	walk = func(words ...string) {
		name := strings.Join(words, " ")
		all[name] = run(t, append(words, "--help")...).stdout
		if name != "" && !strings.Contains(all[name], "\nCOMMANDS:") {
			return
		}
		for line := range strings.Lines(run(t, append(words, "--generate-shell-completion")...).stdout) {
			word, _, _ := strings.Cut(strings.TrimSpace(line), ":")
			if word != "help" && word != "completion" && !strings.HasPrefix(word, "-") {
				walk(append(slices.Clone(words), word)...)
			}
		}
	}
	walk()
	return all
}

func TestHelpFlagFollowsAnArgument(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pub", "plugin tap", "store inspect"} {
		run(t, append(strings.Fields(name), "orders", "--help")...).expect(t, succeeds, "trellis "+name, "USAGE:")
	}
}

func TestHelpListsCommandsBeforeFlags(t *testing.T) {
	t.Parallel()
	help := run(t, "--help").expect(t, succeeds, "Usage: trellis [flags]\n", "--port").stdout
	beforeFlags, _, _ := strings.Cut(help, "Server Options:")
	for _, want := range []string{"\nCommands:\n", "\n    plugin ", "\n    completion "} {
		if !strings.Contains(beforeFlags, want) {
			t.Errorf("%q is not before the flags:\n%s", want, help)
		}
	}
}

func TestHelp(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := run(t, "help").expect(t, succeeds, "Server Options:", "\nCommands:\n")
	if other := run(t, "--help"); other != all {
		t.Errorf("help and --help differ:\n%s", other.stdout)
	}
	if plain := (command{name: "nats-server", args: []string{"--help"}}).run(t); strings.Contains(plain.stdout, "Commands:") {
		t.Error("a link named nats-server tells of commands that it does not have")
	}
	for _, name := range every {
		words := strings.Fields(name)
		if len(words) == 1 && !strings.Contains(all.stdout, "\n    "+name+" ") {
			t.Errorf("help does not tell of %s:\n%s", name, all.stdout)
		}
		for _, flag := range []string{"-h", "--help"} {
			r := run(t, append(words, flag)...).expect(t, succeeds, "trellis "+name, "USAGE:")
			if r.stderr != "" {
				t.Errorf("%s %s writes to stderr: %s", name, flag, r.stderr)
			}
		}
		r := run(t, append([]string{"help"}, words[0])...).expect(t, succeeds, "trellis "+words[0])
		if strings.Contains(r.stdout+all.stdout, "\x1b") {
			t.Error("there are colours where there is no terminal")
		}
	}
}

// A word that is no command ends the program as it ends nats-server, with a hint.
func TestUnknownCommand(t *testing.T) {
	t.Parallel()
	run(t, "pasword").expect(t, fails, "trellis: unrecognized command: \"pasword\"\n", `Did you mean "passwd"?`, `Run "trellis --help" for usage`)
	if r := run(t, "check").expect(t, fails, "unrecognized command"); strings.Contains(r.stderr, "Did you mean") {
		t.Errorf("a far-fetched suggestion: %s", r.stderr)
	}
}

func TestAFileInPlaceOfACommandSuggestsTheFlag(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"server.conf", "etc/trellis"} {
		run(t, file).expect(t, fails, `run: trellis -c "`+file+`"`)
	}
	run(t, "-t", "server.conf").expect(t, fails, `write: -c "server.conf"`)
	run(t, "server.conf", "-js").expect(t, fails, `run: trellis -c "server.conf"`)
}

func TestHelpFindsACommandInItsGroup(t *testing.T) {
	t.Parallel()
	run(t, "help", "store", "move").expect(t, succeeds, "trellis store move", "--from")
	run(t, "help", "stor").expect(t, fails, `Did you mean "store"?`)
	run(t, "help", "store", "mvoe").expect(t, misused, `Did you mean "move"?`)
}

func TestWrongUse(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for _, test := range []struct {
		args  string
		texts []string
	}{
		{"config chekc", []string{`trellis config: unrecognized command: "chekc"`, `Did you mean "check"?`}},
		{"passwd -x", []string{"trellis passwd: unknown flag -x"}},
		{"pub --sever localhost a b", []string{"unknown flag -sever; did you mean -server?"}},
		{"passwd -c", []string{"flag needs an argument: -c"}},
		{"passwd -c many", []string{"-c", "many"}},
		{"pub", []string{"a subject is missing"}},
		{"pub a b c", []string{`unexpected argument "c"`}},
		{"pub -lines a b", []string{"-lines reads standard input"}},
		{"pub -H nothing a b", []string{`"nothing" is not a header`}},
		{"sub", []string{"a subject is missing"}},
		{"request", []string{"a subject is missing"}},
		{"pub -tlscert x a b", []string{"-tlscert and -tlskey must be used together"}},
		{"bench pub", []string{"one subject is required"}},
		{"bench pub -msgs many a", []string{`-msgs: "many" is not a number`}},
		{"bench pub -msgs 3xb a", []string{`-msgs: "3xb" is not a number`}},
		{"bench pub -msgs 0 a", []string{`-msgs: "0" is not a number`}},
		{"bench pub -clients 3 -msgs 2 a", []string{"-clients must be"}},
		{"bench foo", []string{`unrecognized command: "foo"`}},
		{"top -sort size", []string{`cannot sort by "size", only by cid, `}},
		{"top -n 0", []string{"-n must be at least 1"}},
		{"top -d 0", []string{"-d must be at least 1"}},
		{"top -m 70000", []string{"70000 is not a valid port"}},
		{"top -cert x", []string{"-cert and -key must be used together"}},
		{"account-server x", []string{`unexpected argument "x"`}},
		{"account-server -nsc a -dir b", []string{"-nsc and -dir are mutually exclusive"}},
		{"account-server -hp 9090", []string{"-hp: address 9090: missing port"}},
		{"account-server -hp localhost:x", []string{"-hp: x is not a valid port"}},
		{"config check", []string{"one configuration file is required"}},
		{"config show -p many", []string{`invalid value "many" for flag -p`}},
		{"config docs a b", []string{"one option can be explained at a time"}},
		{"nkey", []string{"one of -gen, -sign, -verify"}},
		{"nkey -gen person", []string{`unknown key type "person", want user, account`}},
		{"nkey -e x", []string{"-e is used only together with -gen"}},
		{"nkey -sign x", []string{"-sign needs a seed"}},
		{"nkey -verify x", []string{"-verify needs a key"}},
		{"nkey -verify x -pubin x", []string{"-verify needs a signature"}},
		{"passwd -c 3", []string{"the cost must be 4 to 31, not 3"}},
		{"passwd -c 32", []string{"the cost must be 4 to 31, not 32"}},
	} {
		r := run(t, strings.Fields(test.args)...).expect(t, misused, test.texts...)
		if r.stdout != "" {
			t.Errorf("%s: a mistake is told on stdout: %s", test.args, r.stdout)
		}
	}
}

func TestPluginNewListsEveryContractForAnUnknownOne(t *testing.T) {
	t.Parallel()
	run(t, "plugin", "new", "modul", t.TempDir()).
		expect(t, fails, `unknown contract "modul", want one of: auth, storage, transform, module`)
}

// Only a link of that name, flags, or nothing at all are the daemon.
func TestDaemon(t *testing.T) {
	t.Parallel()
	command{name: "nats-server", args: []string{"passwd"}}.run(t).expect(t, fails, `unrecognized command: "passwd"`)
	command{name: "nats-server", args: []string{"version"}}.run(t).expect(t, succeeds, "NATS v")
	if got, want := run(t, "version").expect(t, succeeds), run(t, "--version"); got != want {
		t.Errorf("version says %+v, --version %+v", got, want)
	}
	run(t, "-p", "4222", "passwd").expect(t, fails, `unrecognized command: "passwd"`)
	run(t, "--help").expect(t, succeeds, "Server Options:")
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	for _, shell := range []string{"bash", "zsh", "fish"} {
		script := run(t, "completion", shell).expect(t, succeeds, "trellis", "--generate-shell-completion").stdout
		if installed.Has(t, shell) {
			check := exec.Command(shell, "-n")
			check.Stdin = strings.NewReader(script)
			if out, err := check.CombinedOutput(); err != nil {
				t.Errorf("%s does not take its script: %v\n%s", shell, err, out)
			}
		}
	}
	for words, want := range map[string]string{
		"":                    "config",
		"config":              "convert",
		"bench":               "request",
		"pub --":              "--creds",
		"bench request --res": "--responders",
		"--http_po":           "--http_port",
		"config docs":         "cluster.name",
	} {
		r := run(t, append(strings.Fields(words), "--generate-shell-completion")...).expect(t, succeeds)
		offered := func(line string) bool { return line == want || strings.HasPrefix(line, want+":") }
		if !slices.ContainsFunc(strings.Split(r.stdout, "\n"), offered) {
			t.Errorf("%q is not completed to %s:\n%s", words, want, r.stdout)
		}
	}
}

// What bash itself makes of a word.
func TestCompletionInBash(t *testing.T) {
	t.Parallel()
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("NOT TESTED: completion in bash, which is not installed")
	}
	const session = `
_init_completion() { :; }
_get_comp_words_by_ref() { :; }
trellis() { "$PROGRAM" "$@"; }
source <(trellis completion bash)
COMP_WORDS=(trellis config sh) COMP_CWORD=2 COMP_TYPE=9
__trellis_bash_autocomplete
echo "${COMPREPLY[*]}"
`
	cmd := exec.Command(bash, "-c", session)
	cmd.Env = append(cmd.Environ(), "PROGRAM="+server.Binary(t))
	out, err := cmd.CombinedOutput()
	if err != nil || string(out) != "show\n" {
		t.Errorf("got %q, %v", out, err)
	}
}

func TestGuessedCommandLinesGetTheirRemedy(t *testing.T) {
	t.Parallel()
	run(t, "start").expect(t, fails, "trellis -c FILE")
	run(t, "deploy").expect(t, fails, `"plugin deploy"`)
	run(t, "plugin", "status", "--config", "a.conf").expect(t, misused, "did you mean -c?")
	run(t, "store", "check", "-c", "a.conf").expect(t, misused, `unrecognized command: "check"`)
	run(t, "plugin", "-c", "a.conf", "status").expect(t, misused, "it belongs after a command")
	run(t, "-c", "a.conf", "plugin", "status").expect(t, fails, "a command goes first")
	run(t, "declare", "aply").expect(t, fails, `did you mean "apply"?`)
	run(t, "declare", "status", "--jsn").expect(t, fails, `did you mean "-json"?`)
	run(t, "--max_payload", "1").expect(t, fails, "in the configuration file")
	r := run(t, "--confg", "a.conf").expect(t, fails, "flag provided but not defined: -confg; did you mean -config?")
	if lines := strings.Count(r.stdout+r.stderr, "\n"); lines != 2 {
		t.Errorf("an unknown flag gets %d lines", lines)
	}
}
