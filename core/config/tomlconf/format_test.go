package tomlconf_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/core/config/tomlconf"
)

const written = `# The main file
# of the server
port: 4222  # clients
include ./users.conf

// limits
max_payload: 64KB; max_connections = 100 # both
PASS: s3cr3t
cluster { # the cluster
  name: east
  # where others are
  routes = [
    nats://a:6222  # first
    # second comes later
    nats://b:6222
    # nats://c:6222
  ]
  authorization { user: x, password: $ROUTE_PASS }
  # no_advertise: true
}
authorization {
  ADMIN = { publish = ">", # everything
    subscribe = ">" }
  users = [
    # the boss
    {user: alice, password: $PASS, permissions: $ADMIN}
    {user: bob, password: $2a$11$abc, permissions: {publish: ["a", "b.>"]}}
  ]
}
system_account: "$SYS"
# the end
`

const converted = `include = ["./users.conf"]

# The main file
# of the server
port = 4222 # clients

# limits
max_payload = 65536
max_connections = 100 # both
PASS = "s3cr3t"
system_account = "$$SYS"

[cluster] # the cluster
name = "east"

# where others are
routes = [
  "nats://a:6222", # first
# second comes later
  "nats://b:6222",
# nats://c:6222
]
# no_advertise: true

[cluster.authorization]
user = "x"
password = "$ROUTE_PASS"

[authorization]

# everything
ADMIN = { publish = ">", subscribe = ">" }

# the boss
[[authorization.users]]
user = "alice"
password = "$PASS"
permissions = "$ADMIN"

[[authorization.users]]
user = "bob"
password = "$2a$11$abc"

[authorization.users.permissions]
publish = ["a", "b.>"]
# the end
`

func TestFormat(t *testing.T) {
	d, err := conf.ParseDocument("written.conf", []byte(written))
	if err != nil {
		t.Fatal(err)
	}
	got, err := tomlconf.Format(d)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != converted {
		t.Errorf("got\n%s\nwant\n%s", got, converted)
	}
	again, err := tomlconf.ParseDocument("converted.toml", got)
	if err != nil {
		t.Fatal(err)
	}
	// A comment at the end of a table is that of the next one when it is read again.
	want := strings.Replace(converted, "# no_advertise: true\n\n", "\n# no_advertise: true\n", 1)
	if settled, err := tomlconf.Format(again); err != nil || string(settled) != want {
		t.Errorf("written a second time: %v\n%s", err, settled)
	}
}

func TestNotWritable(t *testing.T) {
	for text, want := range map[string]string{
		"a: 1\na: 2\n":                 `x.conf:2:1: the duplicate key "a" cannot be written in TOML`,
		"a: $2b$11$abc\n":              `x.conf:1:0: a reference to "2b$11$abc" cannot be written in TOML`,
		"a: \"\\xff\"\n":               `x.conf:1:0: a text that is not UTF-8 cannot be written in TOML`,
		"'include' = x\n":              `x.conf:1:1: the key "include" cannot be written in TOML`,
		"m {\n 'include!' = x\n}\n":    `x.conf:2:3: the key "include!" cannot be written in TOML`,
		"include? a\nx: 1\ninclude? b": `x.conf:3:1: the duplicate key "include?" cannot be written in TOML`,
	} {
		d, err := conf.ParseDocument("x.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := tomlconf.Format(d); !errors.Is(err, tomlconf.ErrNotWritable) || err.Error() != want {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

// FuzzFormat checks that what is written means what was read: in TOML, and back in
// the NATS language.
func FuzzFormat(f *testing.F) {
	f.Add("a = 1\n[b.c]\nd.e = [1, {f = 2, g.h = []}]\n[[i]]\n[i.j]\n[[i]]\n")
	f.Add("# c\nx = ['''\n]''', 1.5] # d\n# e\nt = 1979-05-27T07:32:00Z\n\"k y\" = \"$$A\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "include") {
			return
		}
		env := func(string) (string, bool) { return "v", true }
		want, err := tomlconf.Parse("in.toml", []byte(text), env, nil)
		if err != nil {
			return
		}
		d, err := tomlconf.ParseDocument("in.toml", []byte(text))
		if err != nil {
			t.Fatalf("not read as a document: %v", err)
		}
		if len(d.References()) > 0 { // the order of keys matters to them
			return
		}
		inTOML, err := tomlconf.Format(d)
		if err != nil {
			t.Fatal(err)
		}
		got, err := tomlconf.Parse("out.toml", inTOML, env, nil)
		if err != nil {
			t.Fatalf("%v in\n%s", err, inTOML)
		}
		if digest.Digest(got) != digest.Digest(want) {
			t.Fatalf("got %s, want %s from\n%s", digest.JSON(got), digest.JSON(want), inTOML)
		}
		inConf, err := conf.Format(d)
		if errors.Is(err, conf.ErrNotWritable) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		got, err = conf.Parse("out.conf", inConf, env, nil)
		if err != nil {
			t.Fatalf("%v in\n%s", err, inConf)
		}
		if digest.Digest(got) != digest.Digest(want) {
			t.Fatalf("got %s, want %s from\n%s", digest.JSON(got), digest.JSON(want), inConf)
		}
	})
}
