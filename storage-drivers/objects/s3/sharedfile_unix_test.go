//go:build unix

package s3

import (
	"crypto/sha1"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func TestSharedFilesAreFoundAsBotocoreFindsThem(t *testing.T) {
	for _, c := range []struct{ variable, value, key string }{
		{"AWS_CONFIG_FILE", "~/aws", "base"},
		{"AWS_SHARED_CREDENTIALS_FILE", "~/aws", "base"},
		{"AWS_CONFIG_FILE", "$HOME/aws", "base"},
		{"AWS_CONFIG_FILE", "${HOME}/aws", "base"},
		{"AWS_CONFIG_FILE", "~/$NOT_SET/aws", "base"},
		{"AWS_CONFIG_FILE", "~no-such-user/aws", ""},
		{"AWS_CONFIG_FILE", "~", ""},
		{"AWS_CONFIG_FILE", "/dev/null", ""},
		{"HOME", "/dev/null", ""},
	} {
		t.Run(c.variable+"="+c.value, func(t *testing.T) {
			m := newMachine(t)
			m.write("aws", "[default]\n"+baseKeys)
			m.write("$NOT_SET/aws", "[default]\n"+baseKeys)
			t.Setenv(c.variable, c.value)
			m.expectKey(c.key)
		})
	}
}

func TestProfilesAreParsedAsBotocoreParsesThem(t *testing.T) {
	// The helper's key lists its arguments, with Q for a double quote and B for a backslash.
	const helper = `#!/bin/sh
		key=$(printf '<%s>' "$@" | tr '"\\' QB)
		echo '{"Version": 1, "AccessKeyId": "'"$key"'", "SecretAccessKey": "s"}'`
	const process = "[default]\ncredential_process = ./helper "
	for name, c := range map[string]struct{ text, key string }{
		"continued command":     {process + "a\n  b c\n\t--d=e\nregion = x", "<a><b><c><--d=e>"},
		"continued after a gap": {process + "a\n\n  # b\n  [c]\n", "<a><[c]>"},
		"escapes":               {process + `a\ b \"c "d\"e\\f\g" 'h\'`, "<a b><Qc><dQeBfBg><hB>"},
		"quoted comment":        {process + `"a #b" 'c ;d' e#f`, "<a #b><c ;d><e#f>"},
		"continued other value": {"[default]\nnote = a\n  b\n" + baseKeys, "base"},
		"final backslash":       {"[default]\nnote = C:\\a\\\n" + baseKeys, "base"},
		"backquote":             {"[default]\nnote = `a\nother = \"\"\"\n" + baseKeys, "base"},
		"colons":                {"[default]\n" + strings.ReplaceAll(baseKeys, " =", ":"), "base"},
		"text after a header":   {"[default] # mine\n" + baseKeys, "base"},
		"inherited":             {"[DEFAULT]\n" + baseKeys + "[default]\nregion = x", "base"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			t.Chdir(m.home)
			m.write("helper", helper)
			m.write(".aws/config", c.text)
			m.expectKey(c.key)
		})
	}
}

// mockPortal answers for the portal of single sign-on, without a network. The key names what was asked for.
type mockPortal struct{}

func (mockPortal) RoundTrip(r *http.Request) (*http.Response, error) {
	body := fmt.Sprintf(`{"roleCredentials": {"accessKeyId": "%s/%s", "secretAccessKey": "s", "sessionToken": "t",
		"expiration": 4102444800000}}`, r.URL.Host, r.URL.Query().Get("role_name"))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestSingleSignOnReadsTheSameFiles(t *testing.T) {
	const portal = "sso_start_url = https://example.com/start/#/\nsso_region = eu-west-1\n"
	for cacheKey, settings := range map[string]string{
		"team":                         "sso_session = team\n[sso-session team]\n" + portal,
		"https://example.com/start/#/": portal,
	} {
		t.Run(cacheKey, func(t *testing.T) {
			m := newMachine(t)
			m.write("aws", "[default]\nnote = a\n  b\nsso_account_id = 1\nsso_role_name = reader\n"+settings)
			m.write(fmt.Sprintf(".aws/sso/cache/%x.json", sha1.Sum([]byte(cacheKey))),
				`{"accessToken": "token", "expiresAt": "2100-01-01T00:00:00Z"}`)
			t.Setenv("AWS_CONFIG_FILE", "~/aws")
			found := m.credentials()
			value, err := found.GetWithContext(&credentials.CredContext{Client: &http.Client{Transport: mockPortal{}}})
			if value.AccessKeyID != "portal.sso.eu-west-1.amazonaws.com/reader" || found.IsExpired() {
				t.Errorf("key %q, expired %t, error %v", value.AccessKeyID, found.IsExpired(), err)
			}
		})
	}
}
