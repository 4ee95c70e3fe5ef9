package s3

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// mockAWS is STS and the metadata services. The key of a role is that of its caller, followed by the role.
func mockAWS(w http.ResponseWriter, r *http.Request) {
	const expiry = "2100-01-01T00:00:00Z"
	_, scope, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	caller, _, _ := strings.Cut(scope, "/")
	switch action, role := r.FormValue("Action"), r.FormValue("RoleArn"); {
	case role == "denied":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>AccessDenied</Code><Message>not trusted</Message></Error>")
	case action != "":
		key := caller + r.FormValue("WebIdentityToken") + "-" + role + r.FormValue("ExternalId")
		fmt.Fprintf(w, `<%[1]sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials>
			<AccessKeyId>%[2]s</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>%[3]s</Expiration>
			</Credentials></%[1]sResult></%[1]sResponse>`, action, key, expiry)
	case strings.HasSuffix(r.URL.Path, "/machine"):
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"machine","SecretAccessKey":"s","Expiration":%q}`, expiry)
	default:
		fmt.Fprint(w, "machine")
	}
}

func TestAProfileIsFollowedOrRefusedByName(t *testing.T) {
	m := newMachine(t)
	write := m.write
	const keys = baseKeys
	t.Setenv("AWS_EC2_METADATA_DISABLED", "")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", write("credentials", "[base]\n"+keys))
	t.Setenv("AWS_PROFILE", "app")
	const role, fromBase = "role_arn = a\n", "source_profile = base\n"
	for name, c := range map[string]struct {
		text, key, refusal string
		env                map[string]string
	}{
		"source":   {text: role + fromBase + "external_id = 7", key: "base-a7"},
		"own keys": {text: role + keys + "source_profile = app", key: "base-a"},
		"chain":    {text: role + "source_profile = b\n[profile b]\nrole_arn = b\n" + fromBase, key: "base-b-a"},
		"default":  {text: "[default]\n" + role + fromBase, key: "base-a", env: map[string]string{"AWS_PROFILE": ""}},
		"token":    {text: role + "web_identity_token_file = " + write("token", "jwt\n"), key: "jwt-a"},
		"instance": {text: role + "credential_source = Ec2InstanceMetadata", key: "machine-a"},
		"container": {
			text: role + "credential_source = EcsContainer", key: "machine-a",
			env: map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": m.aws + "/machine"},
		},
		"environment": {
			text: role + "credential_source = Environment", key: "env-a",
			env: map[string]string{"AWS_ACCESS_KEY_ID": "env", "AWS_SECRET_ACCESS_KEY": "s"},
		},
		"no source":    {text: role + keys, refusal: "role_arn needs exactly one of"},
		"no role":      {text: fromBase, refusal: "source_profile needs role_arn"},
		"no container": {text: role + "credential_source = EcsContainer", refusal: `credential_source "EcsContainer"`},
		"empty source": {text: role + "source_profile = b\n[profile b]", refusal: `"b" has no credentials`},
		"cycle":        {text: role + "source_profile = app", refusal: "cycle"},
		"MFA":          {text: role + fromBase + "mfa_serial = x", refusal: "mfa_serial"},
		"login":        {text: "login_session = x", refusal: "login_session"},
		"denied":       {text: "role_arn = denied\n" + fromBase, refusal: "role_arn denied: not trusted"},
	} {
		t.Run(name, func(t *testing.T) {
			saved := "\ufeff" + strings.ReplaceAll("[profile app]\n"+c.text, "\n", "\r\n")
			t.Setenv("AWS_CONFIG_FILE", write("config", saved))
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			found := m.credentials()
			value, err := found.GetWithContext(nil)
			if value.AccessKeyID != c.key || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("key %q and error %v, want %q and %q", value.AccessKeyID, err, c.key, c.refusal)
			}
			if err == nil && found.IsExpired() {
				t.Error("the role would be assumed for each request")
			}
		})
	}
}
