package build

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// choose returns the selection for a configuration, if there is one, and some values of --with.
func choose(t *testing.T, configuration string, with ...string) (*selection, error) {
	b := builder{with: with, log: io.Discard}
	if configuration != "" {
		b.config = write(t, filepath.Join(t.TempDir(), "server.conf"), configuration)
	}
	return b.choose()
}

func expectError(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func TestChoosesWhatIsNeededAndNoMore(t *testing.T) {
	t.Parallel()
	const (
		core      = " jwt nkey tlsmap userpass token callout mapping process address wasm"
		streams   = " streams file memory"
		userKey   = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"
		transform = "{name: %, on: publish, subjects: a, "
	)
	transforms := func(places ...string) string {
		for i, place := range places {
			places[i] = strings.ReplaceAll(transform, "%", "t"+string(rune('a'+i))) + place + "}"
		}
		return "transforms: [" + strings.Join(places, ", ") + "]"
	}
	for name, test := range map[string]struct{ configuration, with, want string }{
		"no flags":               {"", "", core},
		"jetstream by name":      {"", "jetstream", "jetstream" + streams + core},
		"module by import path":  {"", trellisModule + "/plugins/mqtt", "mqtt" + core},
		"needs of needs":         {"", "migration", "migration jetstream" + streams + core},
		"object driver":          {"port: 1", "s3", "s3 tiered dir file"},
		"plain server":           {"port: 1\nhttp: 2\ncluster { name: c, port: 3 }", "", ""},
		"jetstream switched off": {"jetstream: disabled", "", ""},
		"jetstream":              {"\ufeffjetstream {}\r\n", "", "jetstream" + streams},
		"mqtt":                   {"server_name: a\njetstream {}\nmqtt { port: 1 }", "", "mqtt jetstream" + streams},
		"password":               {"authorization { user: a, password: b }", "", "userpass"},
		"token":                  {"authorization { token: a }", "", "token"},
		"nkey":                   {"accounts { A { users: [{nkey: " + userKey + "}] } }", "", "nkey"},
		"generated user": {
			"accounts { S { users: [{nkey: " + userKey + "}] } }\nsystem_account: S", "", "nkey userpass",
		},
		"chain": {
			"auth: [{driver: ldap}, {wasm: a.wasm}, {driver: userpass}]\nauthorization { user: a, password: b }", "",
			"ldap wasm userpass",
		},
		"transforms": {
			transforms("driver: rule", "script: a.js", "process: a", `address: "a:1"`), "",
			"rule script process address",
		},
		"deployments": {
			"deployments {}", "", "deployments mapping identity ratelimit schema rule wasm script" + streams,
		},
		"stores": {
			"storage { default: a, a { DRIVER: sqlite }, b { process: x } }", "", "sqlite process" + streams,
		},
		"tiered store": {
			"storage { a { driver: tiered, local { driver: sqlite }, objects { driver: s3 } } }", "",
			"tiered sqlite s3 dir" + streams,
		},
		"NATS Streaming on SQL": {
			"streaming { store: sql, sql { driver: postgres, source: x } }", "", "streaming postgres" + streams,
		},
		"names of an outside package": {
			"modules { line {} }\nstorage { a { driver: bolt } }\nauthorization { token: a }", "example.com/line",
			"token" + streams,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, err := choose(t, test.configuration, strings.Fields(test.with)...)
			if err != nil {
				t.Fatal(err)
			}
			got, want := namesOf(s.parts()), strings.Fields(test.want)
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("chose %q, want %q", got, want)
			}
		})
	}
}

func TestRefusesWhatItCannotProvide(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ configuration, with, want string }{
		{"", "jetsream", "streams, jetstream, deployments"},
		{"", "../line", "IMPORT=DIR"},
		{"", "-x/y", "no import path"},
		{"", "example.com/line@", "no version"},
		{"", "example.com/line=", "folder"},
		{"", "jetstream@v1.0.0", "jetstream is built in"},
		{"", "example.com/line@v1.0.0 example.com/line@v1.1.0", "twice"},
		{"port: many", "", `wrong type for "port"`},
		{"max_payload: 2MB\nmax_pending: 1MB", "", "cannot be higher"},
		{"\nmodules { line {} }", "", `server.conf:2:11: module "line" is not built in: add its package with --with`},
		{"storage { a { driver: bolt } }", "", `storage driver "bolt" is not built in, only: file, memory`},
		{"auth: [{driver: file}]", "", `authenticator driver "file" is not built in`},
	} {
		_, err := choose(t, test.configuration, strings.Fields(test.with)...)
		expectError(t, err, test.want)
	}
}

// checkArgument checks that a value of --with is refused, or survives being printed and gives a well-formed main.go.
func checkArgument(t interface{ Fatalf(string, ...any) }, argument string) {
	o, err := parseOutside(argument)
	if err != nil {
		return
	}
	if again, err := parseOutside(o.String()); err != nil || again != o {
		t.Fatalf("%q is %+v, and read again %+v, %v", argument, o, again, err)
	}
	s := &selection{outside: []outside{o}}
	s.addCore()
	if err := checkSource(mainSource(s)); err != nil {
		t.Fatalf("%q: %v", argument, err)
	}
}

func TestAnyArgumentIsRefusedOrGivesValidSource(t *testing.T) {
	t.Parallel()
	words := rapid.SampledFrom([]string{
		"a", "func", "main", "module", "host", "v2", "9", "_", "/", "/", ".", "-", "@", "=", `"`, " ", "\n", "é",
	})
	proptest.Check(t, func(t *rapid.T) {
		checkArgument(t, strings.Join(rapid.SliceOfN(words, 1, 5).Draw(t, "words"), ""))
	})
}

func FuzzArgument(f *testing.F) {
	f.Add("example.com/line/v2@v2.0.1=../my line")
	f.Fuzz(func(t *testing.T, argument string) { checkArgument(t, argument) })
}
