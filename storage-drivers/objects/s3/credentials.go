package s3

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/trellismq/trellis/sdk/option"
)

// credentialsOf returns the configured key, or else the chain of the usual sources.
func credentialsOf(settings *option.Settings) *credentials.Credentials {
	if key := accessKeyOption.Get(settings); key != "" {
		return credentials.NewStaticV4(key, secretKeyOption.Get(settings), tokenOption.Get(settings))
	}
	sources := []source{
		{"the AWS variables", &credentials.EnvAWS{}},
		{"the MinIO variables", &credentials.EnvMinio{}},
	}
	if profileUsesEnvironment() {
		sources = nil
	}
	sources = append(sources, source{"the shared credentials file", &profileProvider{region: regionOf(settings)}})
	if kind, role := platformRole(); kind != "" {
		sources = append(sources, role)
	}
	return credentials.New(&chain{sources: sources})
}

// regionOf returns the configured region, or "".
func regionOf(settings *option.Settings) string {
	return cmp.Or(regionOption.Get(settings), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
}

// Kinds of platformRole, as a profile's credential_source names them.
const (
	containerSource = "EcsContainer"
	instanceSource  = "Ec2InstanceMetadata"
)

// platformRole returns the source that the library's provider of roles picks in this environment. kind is empty if
// there is none.
func platformRole() (kind string, role source) {
	container := cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
		os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return "a web identity", source{"the web identity", &credentials.IAM{}}
	case container != "":
		return containerSource, source{"the container's role", &credentials.IAM{}}
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return "", source{}
	}
	instance := &credentials.IAM{Endpoint: os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
	return instanceSource, source{"the instance's role, as no other source has any", instance}
}

type source struct {
	name string
	credentials.Provider
}

// chain takes the credentials of the first source that has any. A source that fails ends the search with its error; the
// library's chain would go on with another identity, or with none.
type chain struct {
	sources []source
	current credentials.Provider
}

// RetrieveWithCredContext implements [credentials.Provider].
func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	c.current = nil
	for _, s := range c.sources {
		value, err := s.RetrieveWithCredContext(cc)
		_, isRole := s.Provider.(*credentials.IAM)
		switch {
		case err != nil:
			return credentials.Value{}, fmt.Errorf("credentials from %s: %w", s.name, err)
		case value.AccessKeyID != "" && value.SecretAccessKey != "":
			c.current = s.Provider
			return value, nil
		case value.AccessKeyID != "" || value.SecretAccessKey != "" || isRole:
			return credentials.Value{}, fmt.Errorf("credentials from %s: the key or its secret is missing", s.name)
		}
	}
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements [credentials.Provider].
func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

// IsExpired implements [credentials.Provider].
func (c *chain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }
