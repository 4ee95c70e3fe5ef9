package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// includable holds files that both languages read.
var includable = setup{
	"d/10.x": "a = 1", "d/9.x": "b = 2", "d/B.x": "c = 3", "d/.hidden.x": "h = 1", "d/9.x~": "b = 0", "d/dir.x/f": "",
	"t/one/f": "a = 1", "t/one-2/f": "b = 2", "t/none/g": "", "t/..data/f": "a = 1",
	"same/a": "k = 1", "same/b": "\nk = 2", "bad/a": "= 1", "lit[1]": "literal = 1", "lit1": "pattern = 1",
	"m/a": "accounts = { A = { k = 1 } }", "m/b": "accounts = { B = { k = 1 } }", "m/c": "accounts = { A = { k = 2 } }",
	"nested.conf": "include none", "nested.toml": "include = 'none'",
}

func TestIncludesByPatternOrOptional(t *testing.T) {
	t.Parallel()
	results := map[string]string{
		"<include>'d/*.x'":                          `{"a":1,"b":2,"c":3}`,
		"a = 0\n<include?>'d/1?.x'":                 `{"a":1}`,
		"<include?>'d/10.x'\na = 0":                 `{"a":0}`,
		"m = { <include>'t/*/f' }":                  `{"m":{"a":1,"b":2}}`,
		"<include>'lit[1]'":                         `{"literal":1}`,
		"<include?>'none'":                          `{}`,
		"m = { <include?>'none/*', k = 1 }":         `{"m":{"k":1}}`,
		"l = [0, «<include>'d/*.x'», 4]":            `{"l":[0,{"a":1},{"b":2},{"c":3},4]}`,
		"l = [«<include>'t/*/f'»]":                  `{"l":[{"b":2},{"a":1}]}`,
		"l = [«<include>'same/*'»]":                 `{"l":[{"k":1},{"k":2}]}`,
		"l = [«<include?>'none'»]":                  `{"l":[]}`,
		"\n<include>'d/*.y'":                        "no file matches d/*.y",
		"\n\n<include>'none/*'":                     ":3:",
		"<include?>'same/*'":                        `two matches set the key "k", at same/a:1:0 and at same/b:2:1`,
		"<include?>'bad/*'":                         "bad/a: ",
		"<include?>'d'":                             "read d",
		"<include?>'nested.EXT'":                    "open none",
		"<include?>'d/['":                           "syntax error in pattern",
		"<include?>'**/f'":                          `cannot have "**"`,
		"<include?>'/etc/local'":                    "must be relative",
		"<include>'c.*'":                            "the file includes itself",
		"<include>'m/[ab]'":                         `two matches set the key "accounts"`,
		"merge_blocks = 'accounts'\n<include>'m/*'": `two matches set the key "k"`,
		"merge_blocks = ['accounts']\n<include>'m/[ab]'": `{"accounts":{"A":{"k":1},"B":{"k":1}},` +
			`"merge_blocks":["accounts"]}`,
	}
	for main, language := range map[string]*strings.Replacer{
		"c.conf": strings.NewReplacer("<", "", ">", " ", "«", "", "»", "", "EXT", "conf"),
		"c.toml": strings.NewReplacer("<include>", "'include!' = ", "<", "'", ">", "' = ",
			"«", "{", "»", "}", "EXT", "toml"),
	} {
		written := make(map[string]string)
		for text, want := range results {
			written[language.Replace(text)] = want
		}
		includable.check(t, main, written)
	}
	includable.check(t, "c.toml", map[string]string{
		"include = 'd/*.x'":           `{"a":1,"b":2,"c":3}`,
		"[m]\n'include!' = 'd/10.x'":  `{"m":{"a":1}}`,
		"[[l]]\n'include!' = 't/*/f'": `{"l":[{"a":1,"b":2}]}`,
		"[m]\ninclude = 'd/*.x'":      `{"m":{"include":"d/*.x"}}`,
	})
}

func TestAPatternFollowsLinksAndRefusesABrokenOne(t *testing.T) {
	t.Parallel()
	main := setup{"d/..data/a.conf": "port: 1"}.write(t, "c.conf", "include? d/*.conf")
	link := func(name string) {
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(filepath.Dir(main), "d", name)); err != nil {
			t.Skip("NOT TESTED:", err)
		}
	}
	link("a.conf")
	if o, _, err := Load(main, noEnv); err != nil || o.Client.Port != 1 {
		t.Fatalf("got %v, %v", o, err)
	}
	link("b.conf")
	if _, _, err := Load(main, noEnv); err == nil || !strings.Contains(err.Error(), "b.conf") {
		t.Errorf("got %v", err)
	}
}
