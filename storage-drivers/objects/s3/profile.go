package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// profileTimeout bounds the retrieval of a profile's credentials. All requests of the store wait for it.
const profileTimeout = time.Minute

// namedProfile returns the profile that the environment names, or "".
func namedProfile() string { return cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE")) }

func selectedProfile() string { return cmp.Or(namedProfile(), "default") }

// profileProvider has the credentials of the selected profile. Without an expiration they count as expired, so that
// each request reads their source again and rotated keys apply at once.
type profileProvider struct {
	credentials.Expiry
	region string // of the bucket; may be empty
	caFile string // of the bucket; may be empty
}

// RetrieveWithCredContext implements [credentials.Provider]. The value is empty if the profile names no credentials.
func (p *profileProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), profileTimeout)
	defer cancel()
	p.Expiry = credentials.Expiry{}
	found, err := p.retrieve(ctx)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("profile %q: %w", selectedProfile(), err)
	}
	if found.CanExpire {
		p.SetExpiration(found.Expires, credentials.DefaultExpiryWindow)
	}
	return credentials.Value{
		AccessKeyID: found.AccessKeyID, SecretAccessKey: found.SecretAccessKey, SessionToken: found.SessionToken,
		Expiration: found.Expires, SignerType: credentials.SignatureV4,
	}, nil
}

// Retrieve implements [credentials.Provider].
func (p *profileProvider) Retrieve() (credentials.Value, error) {
	return p.RetrieveWithCredContext(nil)
}

func (p *profileProvider) retrieve(ctx context.Context) (aws.Credentials, error) {
	files, err := openSharedFiles()
	if err != nil {
		return aws.Credentials{}, err
	}
	defer files.close()
	profile, err := files.loadProfile(ctx)
	if err != nil {
		return aws.Credentials{}, err
	}
	if err := checkProfile(&profile); err != nil {
		return aws.Credentials{}, err
	}
	if !namesCredentials(&profile) {
		return aws.Credentials{}, nil // the SDK would go on to the instance's role, and skip a web identity
	}
	provider, err := p.loadProvider(ctx, files, &profile)
	if err != nil {
		return aws.Credentials{}, err
	}
	return provider.Retrieve(ctx)
}

// checkProfile refuses the settings that are not supported, and those that the SDK would replace by its defaults.
func checkProfile(selected *config.SharedConfig) error {
	for p := selected; p != nil; p = p.Source {
		hasRole := p.RoleARN != ""
		switch {
		case p == selected && hasRole && cmp.Or(p.SourceProfileName, p.CredentialSource, p.WebIdentityTokenFile) == "":
			return errors.New("role_arn needs one of source_profile, credential_source and web_identity_token_file")
		case hasRole && p.MFASerial != "":
			return errors.New("mfa_serial is not supported: a server cannot ask for a code")
		case hasRole && p.RoleDurationSeconds != nil && *p.RoleDurationSeconds <= 0:
			return errors.New("duration_seconds is not a positive number")
		case !hasRole && p.LoginSession != "" && !p.Credentials.HasKeys():
			return errors.New("login_session is not supported: use credential_process")
		}
	}
	return nil
}

func namesCredentials(p *config.SharedConfig) bool {
	signOn := cmp.Or(p.SSOSessionName, p.SSOStartURL, p.SSORegion, p.SSOAccountID, p.SSORoleName)
	return p.Credentials.HasKeys() || p.RoleARN != "" || p.CredentialProcess != "" || signOn != ""
}

// firstOfChain returns the profile that has the credentials with which a chain of roles begins. Without a
// source_profile, that is p itself.
func firstOfChain(p *config.SharedConfig) *config.SharedConfig {
	for p.Source != nil {
		p = p.Source
	}
	return p
}

// profileUsesEnvironment reports whether the keys in the environment serve to assume the selected profile's role. A
// failure is reported when the profile's turn comes.
func profileUsesEnvironment() bool {
	files, err := openSharedFiles()
	if err != nil {
		return false
	}
	defer files.close()
	profile, err := files.loadProfile(context.Background())
	return err == nil && firstOfChain(&profile).CredentialSource == "Environment"
}
