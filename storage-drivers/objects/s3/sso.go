package s3

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// ssoKeys are the settings of single sign-on, in a profile and in its sso-session. None is a secret.
var ssoKeys = []string{"sso_session", "sso_start_url", "sso_region", "sso_account_id", "sso_role_name"}

// ssoSettings returns the lines of those settings, or "" if there are none.
func ssoSettings(p profile) string {
	var text strings.Builder
	for _, key := range ssoKeys {
		if p[key] != "" {
			fmt.Fprintf(&text, "%s = `%s`\n", key, p[key]) // these quotes keep a # in a URL
		}
	}
	return text.String()
}

// signOn returns the credentials of a profile with single sign-on. The library takes its settings only from a file, and
// finds and parses the shared ones differently than we do. So it gets a temporary file with just these settings.
func (all profiles) signOn(p profile, cc *credentials.CredContext) (credentials.Provider, error) {
	session := "sso-session " + p["sso_session"]
	file, err := os.CreateTemp("", "trellis-sso-")
	if err != nil {
		return nil, fmt.Errorf("single sign-on: %w", err)
	}
	defer os.Remove(file.Name())
	_, err = fmt.Fprintf(file, "[default]\n%s[%s]\n%s", ssoSettings(p), session, ssoSettings(all.config.get(session)))
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, fmt.Errorf("single sign-on: %w", err)
	}
	library := credentials.FileAWSCredentials{Filename: file.Name(), Profile: "default"}
	v, err := library.RetrieveWithCredContext(cc)
	if err != nil {
		return nil, err
	}
	return newFixedProvider(v.AccessKeyID, v.SecretAccessKey, v.SessionToken, v.Expiration), nil
}
