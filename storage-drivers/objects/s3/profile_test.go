package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestProfilesAreReadAsPeopleWriteThem(t *testing.T) {
	aws := httptest.NewServer(http.HandlerFunc(mockAWS))
	defer aws.Close()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		if strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "MINIO_") {
			t.Setenv(name, "")
		}
	}
	const keys = "aws_access_key_id = base\naws_secret_access_key = s\n"
	const role = "role_arn = a\nsource_profile = base\n"
	t.Setenv("AWS_ENDPOINT_URL_STS", aws.URL)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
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
			settings, err := conformance.Settings(t, Driver{}.Describe().Options, `{"bucket": "bucket"}`)
			if err != nil {
				t.Fatal(err)
			}
			value, err := credentialsOf(settings).GetWithContext(nil)
			wrongError := (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal)
			if value.AccessKeyID != c.key || wrongError {
				t.Errorf("key %q and error %v, want %q and %q", value.AccessKeyID, err, c.key, c.refusal)
			}
		})
	}
}

func TestQuotedWordsSurviveSplitting(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		words := rapid.SliceOfN(rapid.StringMatching(`[a-c '\\$]*`), 1, 5).Draw(t, "words")
		if got := splitWords(`"` + strings.Join(words, `"  "`) + `"`); !slices.Equal(got, words) {
			t.Fatalf("got %q", got)
		}
	})
}

func FuzzProfileText(f *testing.F) {
	f.Add("[profile \"a b\"]\r  s3 =\r\n    x = 'y\n")
	f.Fuzz(func(t *testing.T, text string) {
		once := string(normalizeLines(text))
		if strings.Contains(once, "\r") || len(once) > len(text)+1 {
			t.Errorf("the lines are %q", once)
		}
		if words := splitWords(unquote(text)); len(strings.Join(words, " ")) > len(text) {
			t.Errorf("the words are %q", words)
		}
	})
}
