package s3

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestProfilesAreReadAsPeopleWriteThem(t *testing.T) {
	m := newMachine(t)
	write := m.write
	const keys = baseKeys
	const role = "role_arn = a\nsource_profile = base\n"
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", write("credentials", "[base]\n"+keys))
	helper := `#!/bin/sh
		echo '{"Version": 1, "AccessKeyId": "'"$#$1"'", "SecretAccessKey": "s"}'`
	process := "[default]\ncredential_process = "
	for name, c := range map[string]struct{ profile, text, key, refusal string }{
		"upper case":      {text: "[default]\n" + strings.ToUpper(keys), key: "BASE"},
		"quoted values":   {text: "[default]\naws_access_key_id = \"k\"\naws_secret_access_key = 's'", key: "k"},
		"older variable":  {profile: "app", text: "[profile app]\n" + role, key: "base-a"},
		"padded header":   {text: "[ default ]\n" + role, key: "base-a"},
		"two spaces":      {profile: "base", text: "[profile  base]\n" + role, key: "base-a"},
		"quoted name":     {profile: "my app", text: "[profile \"my app\"]\n" + role, key: "base-a"},
		"dotted name":     {profile: "base.eu", text: "[profile base.eu]\nregion = eu-west-1"},
		"CR":              {text: strings.ReplaceAll("[default]\n"+role, "\n", "\r"), key: "base-a"},
		"indented":        {text: strings.ReplaceAll("[default]\noutput =\n"+role, "\n", "\n  "), key: "base-a"},
		"nested":          {text: "[default]\n" + role + "s3 =\n  role_arn = b\n", key: "base-a"},
		"uneven":          {text: "[default]\nrole_arn = a\n  source_profile = base", key: "base-a"},
		"comments":        {text: "[default] ; [x]\nrole_arn = a # x\nsource_profile = base ; y", key: "base-a"},
		"no section":      {text: "\n" + keys, refusal: "line 2 is neither"},
		"process, joined": {text: process + write("joined", helper) + " \\\nx \\\n  y", key: "2x"},
		"half a key":      {text: "[default]\naws_access_key_id = k", refusal: "must both be set"},
		"process":         {text: process + write("helper", helper), key: "0"},
		"process, quoted": {text: process + `"` + write("my helper", helper) + `" "x y" z`, key: "2x y"},
		"process, silent": {text: process + write("silent", "#!/bin/sh\necho {}"), refusal: "no AccessKeyId"},
	} {
		t.Run(name, func(t *testing.T) {
			if strings.HasPrefix(name, "process") && runtime.GOOS == "windows" {
				t.Skip("NOT TESTED: the helper is a shell script")
			}
			t.Setenv("AWS_CONFIG_FILE", write("config", c.text))
			t.Setenv("AWS_DEFAULT_PROFILE", c.profile)
			value, err := m.credentials().GetWithContext(nil)
			wrongError := (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal)
			if value.AccessKeyID != c.key || wrongError {
				t.Errorf("key %q and error %v, want %q and %q", value.AccessKeyID, err, c.key, c.refusal)
			}
		})
	}
}

func TestTheEndpointOfSTSMayBeNestedInServices(t *testing.T) {
	m := newMachine(t)
	t.Setenv("AWS_ENDPOINT_URL", "")
	m.write(".aws/config", "[services own]\ns3 =\n  endpoint_url = a\nsts =\n  x = y\n  endpoint_url = http://b:1")
	all, err := readProfiles()
	if got := all.stsEndpoint(profile{"services": "own"}, "r"); got != "http://b:1" {
		t.Errorf("endpoint %q, error %v", got, err)
	}
}

func TestQuotedWordsSurviveSplitting(t *testing.T) {
	t.Parallel()
	check := func(syntax wordSyntax, pattern string, escape *strings.Replacer) {
		proptest.Check(t, func(t *rapid.T) {
			words := rapid.SliceOfN(rapid.StringMatching(pattern), 1, 5).Draw(t, "words")
			line := ""
			for _, word := range words {
				line += ` "` + escape.Replace(word) + `" `
			}
			if got := syntax.split(line); !slices.Equal(got, words) {
				t.Fatalf("got %q", got)
			}
		})
	}
	check(unixWords, `[a-c '"\\$]*`, strings.NewReplacer(`"`, `\"`, `\`, `\\`))
	check(windowsWords, `([a-c '"$]|\\+a)*`, strings.NewReplacer(`"`, `\"`))
}

func TestSettingsSurviveAnyLayout(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		values := rapid.StringMatching(`[a-c][a-c=:#]*(\n[a-c]+){0,2}`)
		want := rapid.MapOf(rapid.StringMatching(`[a-c_]+`), values).Draw(t, "settings")
		end := rapid.SampledFrom([]string{"\n", "\r\n", "\r", "\n\n # note\n", " ; note\n"}).Draw(t, "end")
		margin := rapid.StringMatching(`[ \t]{0,2}`).Draw(t, "margin")
		delimiter := rapid.StringMatching(` ?[=:] ?`).Draw(t, "delimiter")
		text := "[p]" + end
		for key, value := range want {
			text += margin + key + delimiter + strings.ReplaceAll(value, "\n", end+margin+" ") + end
		}
		all, err := parseSections(text)
		if got := all.get("p"); err != nil || !maps.Equal(got, want) {
			t.Fatalf("%q gives %q, %v", text, got, err)
		}
	})
}

func FuzzProfileText(f *testing.F) {
	f.Add("[profile \"a b\"]\r  s3 =\r\n    x = 'y\n")
	f.Add("[default]\ncredential_process = a\\ b \\\n c # d")
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := parseSections(text) // an error leaves none
		for _, s := range all {
			for key, value := range all.get(s.header) {
				if key == "" || strings.Contains(value, "\r") || len(value) > len(text) {
					t.Errorf("%q is %q", key, value)
				}
			}
		}
		for _, syntax := range []wordSyntax{unixWords, windowsWords} {
			if words := syntax.split(unquote(text)); len(strings.Join(words, " ")) > len(text) {
				t.Errorf("the words are %q", words)
			}
		}
	})
}
