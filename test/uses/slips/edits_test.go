//go:build integration

package slips

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
)

// refusal is a file that is valid in both syntaxes, with «» around the text that the printed edit replaces.
type refusal struct {
	text, says string
	// pastes is which snippet of the message is pasted, from 1. If it is 0, the message describes the edit in words.
	pastes int
	edit   string // holds the snippet as %s, if there is one
}

const annsLogin = `user = "ann", password = "s3cret"`

var refusals = []refusal{
	{`«token = "$SLIP_EMPTY"»`, `remove "token"`, 0, `timeout = 1`},
	{`user = "ann", «password = "$SLIP_EMPTY"»`, "name alone", 1, "%s"},
	{`«password = "s3cret"»`, "has no user", 0, annsLogin},
	{`«user = "", password = ""», timeout = 1`, `remove "user" and "password"`, 0, "proxy_required = false"},
	{`users = [{ ` + annsLogin + `, «permissions = {}» }]`, "permits every subject", 1, "%s"},
	{`users = [{ ` + annsLogin + `, permissions = { «publish = []» } }]`, "lists no allowed subject", 1, "%s"},
	{`users = [{ ` + annsLogin + `, permissions = { pub = { allow = [«»], deny = "a" } } }]`, `put ">" into`, 0, `">"`},
	{
		`users = [{ ` + annsLogin + `, permissions = { pub = { «deny = "a/#"» } } }]`,
		"deny_topics", 0, `deny_topics = "a/#"`,
	},
	{`users = [{ ` + annsLogin + `, permissions = { pub = { deny = [«"a/#"»] } } }]`, `"a.>" and "a"`, 0, `"a.>", "a"`},
	{`users = [{ ` + annsLogin + `, «source_networks = []» }]`, "protection, remove it", 0, `proxy_required = false`},
	{`users = [{ user = "ann", «password = "$SLIP_EMPTY"» }]`, "name alone", 1, "%s"},
	{
		`default_permissions = { publish = "a" }, users = [{ ` + annsLogin +
			`, «permissions = { allow_responses = false }» }]`,
		"replace the defaults", 1, "%s",
	},
	{`«` + annsLogin + `», permissions = { publish = "a" }`, "would not apply", 0, `users = [{ ` + annsLogin + ` }]`},
}

// topLevelRefusals are whole files, and refusals the contents of authorization.
var topLevelRefusals = []refusal{
	{"«»\nauthorization = { token = \"${SLIP_FULL}\" }", "is not expanded", 1, "%s"},
	{"«»\nauthorization = { " + annsLogin + " }\nAuthorization = { timeout = 5 }", "is lost", 1, "%s"},
	{"leafnodes = { «»port = -1 }", "anyone on the network", 1, "%s, "},
	{"websocket = { «»port = -1, no_tls = true }", "anyone on the network", 1, "%s, "},
	{tomlSyntax.file(streams) + "mqtt = { «»port = -1 }", "anyone on the network", 1, "%s, "},
	{"leafnodes = { port = -1, «host = \"\"» }", "anyone on the network", 1, "%s"},
	{"listen = \"127.0.0.1:-1\"\n«Listen = -1»", "the host of the client port there is lost", 0, ""},
	{"«authorization = {}»", "or remove it", 0, ""},
	{"«auth = []»", "or remove it", 0, ""},
}

var (
	edited  = regexp.MustCompile("«.*»")
	snippet = regexp.MustCompile("`([^`]*)`")
)

func (r refusal) check(t *testing.T, x syntax) {
	t.Helper()
	s := newSite(t, x)
	text := r.text + "\n"
	if x == natsSyntax {
		text = strings.ReplaceAll(text, `"$`+empty+`"`, "$"+empty)
	}
	s.writeMain(strings.NewReplacer("«", "", "»", "").Replace(text))
	message := fmt.Sprint(s.start())
	if !strings.Contains(message, r.says) || !strings.Contains(message, s.main+":") {
		t.Fatalf("%s: got %s, want %q and the line", text, message, r.says)
	}
	edit := r.edit
	if r.pastes > 0 {
		edit = fmt.Sprintf(edit, snippet.FindAllStringSubmatch(message, -1)[r.pastes-1][1])
	}
	s.writeMain(edited.ReplaceAllLiteralString(text, edit))
	if err := s.start(); err != nil {
		t.Errorf("%s with the edit %s: %v", text, edit, err)
	}
}

func TestPrintedEditMendsTheFile(t *testing.T) {
	t.Parallel()
	for _, x := range syntaxes {
		for _, r := range refusals {
			r.text = "authorization = { " + r.text + " }"
			r.check(t, x)
		}
		for _, r := range topLevelRefusals {
			r.check(t, x)
		}
		refusal{
			"«»\ntransforms = [{ name = \"a\", on = \"publish\", subjects = \"a\", script = \"@dir/noop.js\", " +
				"config = { authorization = «{ " + annsLogin + " }» } }]", "PLUGIN_SETTING", 0, "",
		}.checkMisplaced(t, x)
	}
	s := newSite(t, natsSyntax)
	s.writeMain("authorization { token: t }\nauthorization { users: [{ " + annsLogin + " }] }")
	if message := fmt.Sprint(s.start()); !strings.Contains(message, "is lost") || strings.Contains(message, "merge_") {
		t.Errorf("blocks that cannot be merged: %s", message)
	}
	quoted := `authorization { token: «"$SLIP_FULL"» }`
	refusal{quoted, "Remove the quotes", 0, "$SLIP_FULL"}.check(t, natsSyntax)
	refusal{quoted, `\x24 in place of $`, 0, `"\x24SLIP_FULL"`}.check(t, natsSyntax)
	refusal{`«include? "users.conf"»`, "remove its include", 0, ""}.check(t, natsSyntax)
}

// checkMisplaced is check for the edit that has two parts: a variable, and a reference to it.
func (r refusal) checkMisplaced(t *testing.T, x syntax) {
	t.Helper()
	s := newSite(t, x)
	s.write("noop.js", "export default () => {}")
	s.writeMain(strings.NewReplacer("«", "", "»", "").Replace(r.text))
	snippets := snippet.FindAllStringSubmatch(fmt.Sprint(s.start()), -1)
	if len(snippets) != 2 {
		t.Fatalf("the refusal has the snippets %q", snippets)
	}
	value := "{ " + annsLogin + " }"
	s.writeMain(strings.NewReplacer(
		"«»", strings.Replace(snippets[0][1], "...", value, 1), "authorization = «"+value+"»", snippets[1][1],
	).Replace(r.text))
	must(t, s.start())
}

func TestHarmlessFilesStillStart(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		``, `authorization { timeout: 5 }`, `accounts { A {}, sub {}, users {} }`, `accounts { $SYS { users: [] } }`,
		`authorization { user: ann, password: "" }`, `authorization { user: ann }`,
		`authorization { user: ann, password: p, token: $SLIP_EMPTY }`,
		`expand_variables: true, authorization { token: "${SLIP_EMPTY:-}" }`,
		`authorization { token: "$SLIP_MISSING" }`,
		"authorization { token: a }\nauthorization { token: b }",
		"authorization { timeout: 1 }\nauthorization { token: b }",
		"host: 127.0.0.2\nhost: 127.0.0.1",
		"authorization { user: a, password: p }\nauthorization { users: [{ user: a, password: p }] }",
		`authorization { users: [{ user: a, permissions { publish: a, publish { deny: ">" } } }] }`,
		`accounts { A { users: [{ user: a, password: p, permissions { publish: a } }], include? local.conf } }`,
		"leafnodes { port: 1, authorization { user: a, password: b } }\nleafnodes {}",
		"authorization { token: t }\ninclude? local.conf\nleafnodes { port: -1, host: 127.0.0.1, include? none.conf }",
		`NONE: [], authorization { users: [{ user: a, permissions { publish { deny: $NONE } } }] }`,
		`authorization { users: [{ user: a, permissions { publish: [], allow_responses: true } }] }`,
		`authorization { users: [{ user: a, permissions { publish { allow: [], deny: ">" } } }] }`,
		`authorization { users: [{ user: a, permissions { allow_responses: false } }] }`,
		`authorization { users: [{ user: a, permissions { publish { deny: "files/secret" } } }] }`,
		`transforms: [{ name: a, on: publish, subjects: a, script: "@dir/noop.js",
			config { key: "${user}", keys: [], token: "", permissions {}, deny: "a/#" } }]`,
	} {
		t.Run(text, func(t *testing.T) { startSite(t, text+"\n", "noop.js", "export default () => {}") })
	}
}

// officialChart is what the Helm chart of nats-server renders by default, apart from its ports and paths. The
// host is the daemon's default, which an embedded server lacks.
const officialChart = `
	"host": "0.0.0.0",
	"http_port": -1,
	"lame_duck_duration": "30s",
	"lame_duck_grace_period": "10s",
	"pid_file": "@dir/nats.pid",
	"server_name": $SLIP_FULL`

func TestDefaultFileOfTheOfficialChartStarts(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		officialChart,
		officialChart + `,
		"cluster": { "name": "nats", "no_advertise": true, "port": -1, "routes": [] },
		"leafnodes": { "no_advertise": true, "port": -1 },
		"websocket": { "compression": true, "no_tls": true, "port": -1 }`,
	} {
		s := newSite(t, natsSyntax)
		s.write(filepath.Base(s.main), "{"+text+",\n\"port\": -1\n}\n")
		must(t, s.start())
	}
}

func TestEmptyAuthorizationStartsIfEveryPortAsksForACertificate(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "users")
	tls := fmt.Sprintf("tls { %s, ca_file: %q, verify: true }", ca.Issue(t, certstest.Localhost()).Fields(), ca.File)
	for text, starts := range map[string]bool{
		"authorization {}, @tls": true,
		"cluster { name: c, listen: 127.0.0.1:-1, authorization {}, @tls }":        true,
		"@tls, leafnodes { listen: 127.0.0.1:-1, authorization {}, @tls }":         true,
		"authorization {}, @tls, allow_non_tls: true":                              false,
		"authorization {}, @tls, websocket { listen: 127.0.0.1:-1, no_tls: true }": false,
		"authorization { token: $SLIP_EMPTY }, @tls":                               false,
		"@tls, include? users.conf":                                                false, // it may restrict users
	} {
		s := newSite(t, natsSyntax)
		s.writeMain(strings.ReplaceAll(text, "@tls", tls) + "\n")
		if err := s.start(); (err == nil) != starts {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestUserOfACertificateGetsInThroughNoOtherPort(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "users")
	s := startSite(t, fmt.Sprintf(`
		websocket { listen: %q, tls { %s, ca_file: %q, verify_and_map: true } }
		authorization { users: [
			{ user: anywhere }, { user: native, allowed_connection_types: [STANDARD] }
			{ user: meant, password: "", allowed_connection_types: [STANDARD] }
		] }`, freeport.Addr(t), ca.Issue(t, certstest.Localhost()).Fields(), ca.File))
	for user, want := range map[string]bool{"anywhere": false, "native": false, "meant": true} {
		if s.admits("client", login{user: user}) != want {
			t.Errorf("the name %q alone admits: %v", user, !want)
		}
	}
}
