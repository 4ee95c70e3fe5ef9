package connect

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestContextReadsAsItWasSaved(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "prod.json")
	proptest.Check(t, func(t *rapid.T) {
		want := contextFile{
			URL: rapid.String().Draw(t, "url"), TLSFirst: rapid.Bool().Draw(t, "first"),
			contextLogin: rapid.Make[contextLogin]().Draw(t, "login"),
		}
		text, err := json.MarshalIndent(want, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		windows := "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")
		var wide []byte
		for _, unit := range utf16.Encode([]rune(windows)) {
			wide = append(wide, byte(unit), byte(unit>>8))
		}
		for _, saved := range [][]byte{text, []byte(windows), wide} {
			if err := os.WriteFile(path, saved, 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := readContext(path); got != want || err != nil {
				t.Fatalf("read %+v, %v from %q", got, err, saved)
			}
		}
	})
}

func TestDamagedContextIsRefusedWithoutItsSecrets(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                 "line 1 is not valid JSON",
		"{\n\"password\": Zebra\n}":        "line 2 is not valid JSON",
		`{"password": "Zebra"} {}`:         "not valid JSON",
		`"Zebra"`:                          "not a JSON object",
		`null`:                             "not a JSON object",
		`{"password": ["Zebra"]}`:          "password must be a string",
		`{"login": {"password": "Zebra"}}`: `"login" is unknown`,
	} {
		_, err := parseContext([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "Z") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func FuzzContext(f *testing.F) {
	f.Add([]byte(`{"url": "nats://a", "user": "ann", "tls_first": true, "windows_ca_certs_match": null}`))
	f.Add([]byte(`{"nsc": "nsc://a", "": {}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseContext(text)
		if err != nil {
			return
		}
		saved, _ := json.Marshal(c)
		if again, err := parseContext(saved); again != c || err != nil {
			t.Errorf("%+v reads again as %+v, %v", c, again, err)
		}
	})
}
