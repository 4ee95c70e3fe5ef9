package s3

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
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
	wide := strings.Join(strings.Split("[default]\n"+role, ""), "\x00") + "\x00"
	source := "[profile b]\ncredential_process = " + write("source", helper)
	process := "[default]\ncredential_process = "
	for name, c := range map[string]struct{ profile, text, key, refusal string }{
		"upper case":      {text: "[default]\n" + strings.ToUpper(keys), key: "BASE"},
		"quoted values":   {text: "[default]\naws_access_key_id = \"k\"\naws_secret_access_key = 's'", key: "k"},
		"older variable":  {profile: "app", text: "[profile app]\n" + role, key: "base-a"},
		"padded header":   {text: "[ default ]\n" + role, key: "base-a"},
		"two spaces":      {profile: "base", text: "[profile  base]\n" + role, key: "base-a"},
		"quoted name":     {profile: "my app", text: "[profile \"my app\"]\n" + role, key: "base-a"},
		"dotted name":     {profile: "base.eu", text: "[profile base.eu]\nregion = eu-west-1"},
		"CR":              {text: strings.ReplaceAll("[default]\n"+role, "\n", "\r"), refusal: "CR alone"},
		"UTF-16":          {text: "\xff\xfe" + wide, key: "base-a"},
		"UTF-16, no mark": {text: wide, refusal: "without a byte-order mark"},
		"indented":        {text: strings.ReplaceAll("[default]\n"+role, "\n", "\n  "), key: "base-a"},
		"indented, empty": {text: "[default]\n  output =\n  role_arn = a", refusal: "line 2 is an indented"},
		"inherited":       {text: "[DEFAULT]\n" + keys + "[default]", refusal: "[DEFAULT] is not supported"},
		"nested":          {text: "[default]\n" + role + "s3 =\n  role_arn = b\n", key: "base-a"},
		"uneven":          {text: "[default]\nrole_arn = a\n  source_profile = base", key: "base-a"},
		"comments":        {text: "[default] ; [x]\nrole_arn = a # x\nsource_profile = base ; y", key: "base-a"},
		"no section":      {text: "\n" + keys, refusal: "line 2 is neither"},
		"process, joined": {text: process + write("joined", helper) + " \\\nx \\\n  y", key: "2x"},
		"half a key":      {text: "[default]\naws_access_key_id = k", refusal: "partial credentials"},
		"process":         {text: process + write("helper", helper), key: "0"},
		"process, quoted": {text: process + `"` + write("my helper", helper) + `" "x y" z`, key: "2x y"},
		"process, source": {text: "[default]\nrole_arn = a\nsource_profile = b\n" + source, key: "0-a"},
		"process, silent": {text: process + write("silent", "#!/bin/sh\necho {}"), refusal: "no AccessKeyId"},
	} {
		t.Run(name, func(t *testing.T) {
			if strings.HasPrefix(name, "process") && runtime.GOOS == "windows" {
				t.Skip("NOT TESTED: the helper is a shell script")
			}
			t.Setenv("AWS_CONFIG_FILE", write("config", c.text))
			t.Setenv("AWS_DEFAULT_PROFILE", c.profile)
			temporary := t.TempDir()
			t.Setenv("TMPDIR", temporary)
			value, err := m.credentials().GetWithContext(nil)
			if left, err := os.ReadDir(temporary); len(left) > 0 || err != nil {
				t.Errorf("the temporary files are %v, %v", left, err)
			}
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
	m.write(".aws/config", "[default]\nrole_arn = a\nsource_profile = default\nservices = own\n"+baseKeys+
		"endpoint_url = http://127.0.0.1:1\n[services own]\nsts =\n  x = y\n  endpoint_url = "+m.aws)
	m.expectKey("base-a")
}

func TestSTSMayHaveTheAuthorityOfTheBucket(t *testing.T) {
	m := newMachine(t)
	sts := httptest.NewTLSServer(http.HandlerFunc(mockAWS))
	defer sts.Close()
	t.Setenv("AWS_ENDPOINT_URL", sts.URL)
	m.write(".aws/config", "[default]\nrole_arn = a\nsource_profile = default\n"+baseKeys)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: sts.Certificate().Raw})
	provider := profileProvider{caFile: m.write("ca.pem", string(authority))}
	if value, err := provider.Retrieve(); value.AccessKeyID != "base-a" {
		t.Errorf("key %q and error %v", value.AccessKeyID, err)
	}
}

func TestAProfileComesBeforeAWebIdentityAndIsReadForEachRequest(t *testing.T) {
	m := newMachine(t)
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", m.write("token", "jwt"))
	t.Setenv("AWS_ROLE_ARN", "a")
	found := m.credentials()
	for _, key := range []string{"first", "second"} {
		m.write(".aws/credentials", "[default]\n"+strings.Replace(baseKeys, "base", key, 1))
		if value, err := found.GetWithContext(nil); value.AccessKeyID != key {
			t.Errorf("key %q and error %v, want %q", value.AccessKeyID, err, key)
		}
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

func TestACommandSurvivesAnyLayout(t *testing.T) {
	m := newMachine(t)
	proptest.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(rapid.StringMatching(`[a-c=:%][a-c=:#;%' ]*`), 1, 5).Draw(t, "words")
		end := rapid.SampledFrom([]string{"\n", "\r\n", "\n\n # note\n", " ; note\n"}).Draw(t, "end")
		margin := rapid.StringMatching(`[ \t]{0,2}`).Draw(t, "margin")
		text := "[default]" + end + margin + processKey + rapid.StringMatching(` ?[=:]`).Draw(t, "delimiter")
		for _, word := range want {
			text += rapid.SampledFrom([]string{" ", end + margin + " "}).Draw(t, "gap") + `"` + word + `"`
		}
		m.write(".aws/config", text+end+margin+"region = r"+end)
		files, err := openSharedFiles()
		if err != nil {
			t.Fatal(err)
		}
		defer files.close()
		profile, err := files.loadProfile(t.Context())
		command, _ := url.PathUnescape(profile.CredentialProcess)
		if got := splitWords(command); err != nil || !slices.Equal(got, want) || profile.Region != "r" {
			t.Fatalf("%q gives %q and region %q, %v", text, got, profile.Region, err)
		}
	})
}

func FuzzProfileText(f *testing.F) {
	f.Add("[profile \"a b\"]\ns3 =\r\n    x = 'y\n")
	f.Add("[default]\ncredential_process = a\\ b \\\n c # d")
	f.Fuzz(func(t *testing.T, text string) {
		prepared, err := prepareForSDK(text)
		if err == nil && strings.Count(prepared, "\n") != strings.Count(text, "\n") {
			t.Errorf("the lines have become %q", prepared)
		}
		for _, syntax := range []wordSyntax{unixWords, windowsWords} {
			if words := syntax.split(text); len(strings.Join(words, " ")) > len(text) {
				t.Errorf("the words are %q", words)
			}
		}
	})
}
