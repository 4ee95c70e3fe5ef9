package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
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
		{"the shared credentials file", sharedFile{&credentials.FileAWSCredentials{}}},
	}
	// The provider of roles has one endpoint for whichever source it picks.
	assigned := cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
		os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	switch {
	case assigned != "":
		sources = append(sources, source{"the web identity or the container's role", &credentials.IAM{}})
	case !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		role := &credentials.IAM{Endpoint: os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
		sources = append(sources, source{"the instance's role, as no other source has any", role})
	}
	return credentials.New(&chain{sources: sources})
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

// sharedFile has no credentials, and no error, if the default profile does not exist.
type sharedFile struct{ credentials.Provider }

// RetrieveWithCredContext implements [credentials.Provider].
func (f sharedFile) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := f.Provider.RetrieveWithCredContext(cc)
	if err != nil && os.Getenv("AWS_PROFILE") == "" && meansNoProfile(err) {
		return credentials.Value{}, nil
	}
	return value, err
}

// meansNoProfile recognizes a missing file, section or home directory. The last two errors have no type.
func meansNoProfile(err error) bool {
	_, noHome := os.UserHomeDir()
	file, isFile := err.(*fs.PathError) // the files of a profile that exists have wrapped errors
	return isFile && file.Op == "open" && errors.Is(err, fs.ErrNotExist) ||
		err.Error() == `section "default" does not exist` || noHome != nil && err.Error() == noHome.Error()
}
