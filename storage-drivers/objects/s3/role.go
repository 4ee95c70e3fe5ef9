package s3

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// profileProvider has the credentials of the selected profile. The library's provider serves only for SSO: it ignores
// roles, and reads the files more strictly than AWS's tools do.
type profileProvider struct {
	region  string               // of the bucket; may be empty
	current credentials.Provider // of the last retrieval
}

// RetrieveWithCredContext implements [credentials.Provider]. Without a default profile it has no credentials.
func (f *profileProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	all, err := readProfiles()
	if err != nil {
		return credentials.Value{}, err
	}
	name := selectedProfile()
	p := all.get(name)
	if p == nil && namedProfile() == "" {
		return credentials.Value{}, nil
	}
	if p == nil {
		return credentials.Value{}, missingProfile(name)
	}
	region := cmp.Or(f.region, p["region"], "us-east-1")
	r := roleResolver{profiles: all, cc: cc, region: region, endpoint: all.stsEndpoint(p, region)}
	f.current, err = r.provider(name)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("profile %q: %w", name, err)
	}
	if role := p["role_arn"]; role != "" {
		return requireKeys(source{"role_arn " + role, f.current}, cc)
	}
	return f.current.RetrieveWithCredContext(cc)
}

// Retrieve implements [credentials.Provider].
func (f *profileProvider) Retrieve() (credentials.Value, error) {
	return f.RetrieveWithCredContext(nil)
}

// IsExpired implements [credentials.Provider].
func (f *profileProvider) IsExpired() bool { return f.current == nil || f.current.IsExpired() }

func missingProfile(name string) error { return fmt.Errorf("section %q does not exist", name) }

// requireKeys retrieves the credentials of a source that must have some.
func requireKeys(s source, cc *credentials.CredContext) (credentials.Value, error) {
	value, err := s.RetrieveWithCredContext(cc)
	if err != nil {
		return value, fmt.Errorf("%s: %w", s.name, err)
	}
	if value.AccessKeyID == "" || value.SecretAccessKey == "" {
		return value, fmt.Errorf("%s has no credentials", s.name)
	}
	return value, nil
}

// roleResolver follows one chain of profiles.
type roleResolver struct {
	profiles
	cc               *credentials.CredContext
	region, endpoint string   // of STS
	visited          []string // profiles with a role
}

// roleSources are the settings that say who assumes a role.
var roleSources = []string{"source_profile", "credential_source", "web_identity_token_file"}

// provider returns that of a profile. It assumes the roles of the source profiles on the way.
func (r *roleResolver) provider(name string) (credentials.Provider, error) {
	p := r.get(name)
	sources := slices.DeleteFunc(slices.Clone(roleSources), func(key string) bool { return p[key] == "" })
	hasRole := p["role_arn"] != ""
	usesKeys := p[accessKey] != "" && (!hasRole || len(r.visited) > 0) // keys end a chain
	switch {
	case p == nil:
		return nil, missingProfile(name)
	case usesKeys:
		return r.ownProvider(p)
	case !hasRole && p["login_session"] != "":
		return nil, errors.New("login_session is not supported: use credential_process")
	case !hasRole && len(sources) > 0:
		return nil, fmt.Errorf("%s needs role_arn", sources[0])
	case !hasRole:
		return r.ownProvider(p)
	case p["mfa_serial"] != "":
		return nil, errors.New("mfa_serial is not supported: a server cannot ask for a code")
	case len(sources) != 1:
		return nil, fmt.Errorf("role_arn needs exactly one of %s", strings.Join(roleSources, ", "))
	case slices.Contains(r.visited, name):
		return nil, errors.New("the source profiles form a cycle")
	}
	r.visited = append(r.visited, name)
	return r.role(p)
}

// role returns the provider of a profile with role_arn and one source.
func (r *roleResolver) role(p profile) (credentials.Provider, error) {
	seconds, err := strconv.Atoi(cmp.Or(p["duration_seconds"], "3600"))
	if err != nil {
		return nil, fmt.Errorf("duration_seconds is %q, not a number", p["duration_seconds"])
	}
	session := cmp.Or(p["role_session_name"], "trellis")
	if file := p["web_identity_token_file"]; file != "" {
		token := func() (*credentials.WebIdentityToken, error) {
			text, err := os.ReadFile(file)
			return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(text)), Expiry: seconds}, err
		}
		return &credentials.STSWebIdentity{
			STSEndpoint: r.endpoint, RoleARN: p["role_arn"], GetWebIDTokenExpiry: token,
		}, nil
	}
	caller, err := r.caller(p)
	if err != nil {
		return nil, err
	}
	return &credentials.STSAssumeRole{STSEndpoint: r.endpoint, Options: credentials.STSAssumeRoleOptions{
		AccessKey: caller.AccessKeyID, SecretKey: caller.SecretAccessKey, SessionToken: caller.SessionToken,
		RoleARN: p["role_arn"], RoleSessionName: session, ExternalID: p["external_id"],
		DurationSeconds: seconds, Location: r.region,
	}}, nil
}

// caller returns the credentials with which a profile's role is assumed.
func (r *roleResolver) caller(p profile) (credentials.Value, error) {
	key, find := "source_profile", r.provider
	if p[key] == "" {
		key = "credential_source"
		find = credentialSource
	}
	name := fmt.Sprintf("%s %q", key, p[key])
	provider, err := find(p[key])
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%s: %w", name, err)
	}
	return requireKeys(source{name, provider}, r.cc)
}

// credentialSource returns the provider for a value of credential_source.
func credentialSource(name string) (credentials.Provider, error) {
	switch name {
	case "Environment":
		return &credentials.EnvAWS{}, nil
	case containerSource, instanceSource:
		kind, role := platformRole()
		if kind != name {
			return nil, fmt.Errorf("the AWS variables select %s", cmp.Or(kind, "no role"))
		}
		return role.Provider, nil
	}
	return nil, fmt.Errorf("it must be Environment, %s or %s", containerSource, instanceSource)
}
