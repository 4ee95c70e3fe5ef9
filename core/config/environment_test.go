package config_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// parseWith parses a file in which $V is an environment variable with a value.
func parseWith(t *testing.T, name, text, value string) (*option.Value, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return config.Parse(path, func(name string) (string, bool) { return value, name == "V" })
}

func loadWith(t *testing.T, name, text, value string) (*config.Options, *option.Report) {
	t.Helper()
	tree, err := parseWith(t, name, text, value)
	if err != nil {
		t.Fatalf("%q: %v", value, err)
	}
	return config.Read(name, tree)
}

func requirePassword(t *testing.T, value, want string) {
	t.Helper()
	o, report := loadWith(t, "a.toml", "[[authorization.users]]\nuser = 'alice'\npassword = '$V'\n", value)
	if !report.Clean() || o.Authorization.Users[0].Password != want {
		t.Fatalf("%q: want the password %q, got %+v\n%s", value, want, o.Authorization, report)
	}
}

func TestTOMLStringOptionsTakeVariablesLiterally(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		"abc #def", "123456", "007", "1k", "1.50", "true", "a b", "a,b", "a;b=c", "abc}", "abc'", `a\tb`, " a ", "[a]",
		"{a=1}", "$V", "$ecret", `"abc`, `"a" "b"`, `"a" #b`, "2026-01-02T03:04:05Z", "99999999999999999999", "a\nb",
		"$2a$11$abcdefghijklmnopqrstuv", "$2b$11$abcdefghijklmnopqrstuv", "$2y$11$abcdefghijklmnopqrstuv",
	} {
		requirePassword(t, value, value)
	}
	for value, want := range map[string]string{
		`"abc #def"`: "abc #def", `'123'`: "123", `"a\"b"`: `a"b`, "\"a\"\n": "a", "abc\n": "abc", "a b\r\n": "a b",
	} {
		requirePassword(t, value, want)
	}
	random := rand.New(rand.NewPCG(1, 2))
	const alphabet = `a1 #/$\,;:=.-{}[]()`
	for range 200 {
		value := make([]byte, 1+random.IntN(8))
		for i := range value {
			value[i] = alphabet[random.IntN(len(alphabet))]
		}
		requirePassword(t, string(value), string(value))
	}
}

func TestTOMLOptionsOfOtherTypesParseVariables(t *testing.T) {
	t.Parallel()
	table := option.NewTable(
		option.Number("number"), option.Duration("duration"), option.Switch("switch"), option.Texts("list"),
		option.TextOrList("either"), option.TextMap("map"), option.Block("block", option.NewTable(option.Text("text"))))
	read := func(text, value string) *option.Settings {
		tree, err := parseWith(t, "a.toml", text, value)
		if err != nil {
			t.Fatal(err)
		}
		var report option.Report
		settings := table.Read(option.NewNode("", option.Position{}, tree, &report))
		if !report.Clean() {
			t.Fatalf("%s with %q: %s", text, value, &report)
		}
		return settings
	}
	if got := read("duration = '$V'", "10s # why").Duration("duration"); got != 10*time.Second {
		t.Errorf("duration: %v", got)
	}
	if !read("switch = '$V'", "yes").Bool("switch") {
		t.Error("yes is not true")
	}
	if got := read("either = '$V'", "[a, b]").Strings("either"); len(got) != 2 {
		t.Errorf("list: %q", got)
	}
	// Plugins get the written form, so it must have the same reading as the settings.
	s := read("number = '$V'\nlist = ['$V']\neither = '$V'\nmap = {k = '$V'}\nblock = {text = '$V'}", "007")
	const want = `{"number":7,"list":["007"],"either":"007","map":{"k":"007"},"block":{"text":"007"}}`
	if got := strings.ReplaceAll(string(option.WriteJSON(s.Written()).Text), "\n", ""); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if s.Int("number") != 7 || s.Strings("list")[0] != "007" || s.StringMap("map")["k"] != "007" {
		t.Errorf("got %v", s)
	}
}

func TestAVariableThatIsNoValueIsReportedWithoutItsText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"port = '$V'", "authorization = { users = '$V' }"} {
		_, report := loadWith(t, "a.toml", text, "[ {user: a, password: hunter2}")
		got := report.String()
		if !strings.Contains(got, "environment variable V: Parse error") || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

func TestTheNATSLanguageWarnsWhenItDropsPartOfAVariable(t *testing.T) {
	t.Parallel()
	for value, dropped := range map[string]bool{
		"abc #hunter2": true, "abc //hunter2": true, "abc;hunter2=x": true, "abc}": true, "abc'": true, "abc,": true,
		`"abc" #hunter2`: true, "abc": false, " abc \n": false, `"abc"`: false, "'abc'": false,
	} {
		o, report := loadWith(t, "a.conf", "authorization { user: a, password: $V }", value)
		got := report.String()
		warned := strings.Contains(got, "only the start of environment variable V")
		if o.Authorization.Password != "abc" || len(report.Errors) > 0 || warned != dropped ||
			strings.Contains(got, "hunter2") {
			t.Errorf("%q: password %q, report %q", value, o.Authorization.Password, got)
		}
	}
	if _, err := parseWith(t, "a.conf", "authorization { user: a, password: $V }", "a b"); err == nil {
		t.Error("a variable that is no value was accepted")
	}
}

func TestAConnectionStringMayComeFromTheEnvironment(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		"host=db dbname=trellis password='a b'", "host=a,b port=5432", "postgres://a,b/db", "u:p;x=1@tcp(db)/trellis",
	} {
		for name, text := range map[string]string{"a.conf": "dsn: $V", "a.toml": "dsn = '$V'"} {
			tree, err := parseWith(t, name, text, value)
			if err != nil || tree.Fields[0].Value.Text != value {
				t.Errorf("%s with %q: got %+v, %v", name, value, tree, err)
			}
		}
	}
}
