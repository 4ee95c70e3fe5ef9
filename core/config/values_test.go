package config

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// loadWritten loads a file with the given name and text. It returns all that an operator would be told.
func loadWritten(t *testing.T, name, text string, env map[string]string) (*Options, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, report, err := Load(path, func(name string) (string, bool) { return env[name], env[name] != "" })
	if err != nil {
		return nil, err.Error()
	}
	return o, report.String()
}

func TestSizesAreReadAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	for size, want := range map[string]int64{
		"1.5GB": 3 << 29, "10Gi": 10 << 30, "10GiB": 10 << 30, "0.5 MB": 1 << 19, "2\u00a0mb": 2 << 20, "1.1KB": 1126,
	} {
		for name, text := range map[string]string{
			"bare.conf":   "jetstream { max_file_store: %[1]s }\nmax_pending: %[1]s",
			"quoted.conf": "jetstream { max_file_store: \"%[1]s\" }\nmax_pending: \"%[1]s\"",
			"env.conf":    "jetstream { max_file_store: $SIZE }\nmax_pending: $SIZE # %s",
			"a.json":      `{"jetstream": {"max_file_store": "%[1]s"}, "max_pending": "%[1]s"}`,
			"a.toml":      "max_pending = \"%[1]s\"\n[jetstream]\nmax_file_store = \"%[1]s\"",
			"env.toml":    "max_pending = \"$SIZE\"\n[jetstream]\nmax_file_store = \"$SIZE\" # %s",
		} {
			o, told := loadWritten(t, name, fmt.Sprintf(text, size), map[string]string{"SIZE": size})
			if told != "" {
				t.Errorf("%q in %s: %s", size, name, told)
			} else if o.JetStream.MaxFile != want || o.Limits.MaxPending != want {
				t.Errorf("%q in %s is %d and %d", size, name, o.JetStream.MaxFile, o.Limits.MaxPending)
			}
		}
	}
}

func TestABadValueIsRefusedWithItsCause(t *testing.T) {
	t.Parallel()
	const noBreak = "a no-break space (U+00A0)"
	env := map[string]string{"NAME": "secret\u00a0"}
	for _, c := range []struct{ name, text, want string }{
		{"a.conf", `jetstream { max_file_store: "1,5GB" }`, `size "1,5GB" does not begin with a decimal number`},
		{"a.conf", `jetstream { max_file_store: "9999999.5TB" }`, "size is out of range"},
		{"a.conf", "jetstream { max_file_store: 9999999.5TB }", "out of the range"},
		{"a.conf", "ping_interval: 1.5m", "but got 'm'"},
		{"a.toml", "max_payload = 1MB", "a size or duration needs quotes"},
		{"a.conf", "server_name: secret\u00a0\n", noBreak},
		{"a.conf", "server_name:\u00a0secret\n", noBreak},
		{"a.conf", "server_name: secret\u00a0# note\n", noBreak},
		{"a.conf", "server_name: $NAME\n", noBreak},
		{"a.conf", "server_name: \"secret\u00a0\"\n", noBreak},
		{"a.conf", "server_tags: [a, \u200bsecret]\n", "a zero-width space (U+200B)"},
		{"a.conf", "accounts { APP\u200b: {} }", `the key "APP\u200b"`},
		{"a.conf", "port: 42\u00a022\n", noBreak},
		{"a.toml", "server_name = \"\u00a0secret\"\n", noBreak},
		{"a.toml", "server_name = \"$NAME\"\n", "environment variable NAME begins or ends with " + noBreak},
		{"a.toml", "port =\u00a04222\n", noBreak},
		{"a.toml", "port = 4222\u00a0\n", noBreak},
	} {
		if _, told := loadWritten(t, c.name, c.text, env); !strings.Contains(told, c.want) ||
			strings.Contains(told, "secret") {
			t.Errorf("%q: got %q, want %q and no value", c.text, told, c.want)
		}
	}
}

func TestAnEscapedInvisibleCharacterIsKept(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"a.conf": `jetstream { key: "k\xc2\xa0" }`, "a.toml": `jetstream = { key = "k\u00a0" }`,
	} {
		if o, told := loadWritten(t, name, text, nil); told != "" || o.JetStream.Key != "k\u00a0" {
			t.Errorf("%s: %q", name, told)
		}
	}
}

// Wherever an invisible character stands between tokens, the file reads like the clean one or the character is named.
func TestAnInvisibleCharacterNeverChangesAValueSilently(t *testing.T) {
	t.Parallel()
	invisible := []rune("\u00a0\u202f\u2009\u3000\u200b\u2060\ufeff\u200e\u00ad")
	random := rand.New(rand.NewPCG(1, 2))
	for name, marked := range map[string]string{
		"a.conf": "|port|:| |4333| |# note\n|\n|server_name| |edge|\nN: |5|\nmax_pending: |$N|\ndebug|=|true|\n" +
			"listen: |127.0.0.1:4333|\njetstream| |{| |store_dir|:| |'|data|'|,| max_mem: |1|GB| |}|\n" +
			"server_tags: |[|a|,| |\"|b|\"|]|\nping_interval: |10s|",
		"a.toml": "|port| |=| |4333|\n|\nserver_name = |\"|edge|\"|\n|[|jetstream|]|\nmax_mem = \"|1GB|\"\n",
	} {
		parts := strings.Split(marked, "|")
		clean, told := loadWritten(t, name, strings.Join(parts, ""), nil)
		if told != "" {
			t.Fatal(told)
		}
		for i := range 2 * len(parts) {
			at, r := i/2, invisible[0]
			if i%2 == 1 {
				r = invisible[random.IntN(len(invisible))]
			}
			text := strings.Join(parts[:at], "") + string(r) + strings.Join(parts[at:], "")
			o, told := loadWritten(t, name, text, nil)
			if told == "" && o.Digest != clean.Digest || told != "" && !strings.Contains(told, fmt.Sprintf("%U", r)) {
				t.Errorf("%q: %q", text, told)
			}
		}
	}
}
