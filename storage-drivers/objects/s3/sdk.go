package s3

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"

	"github.com/trellismq/trellis/sdk/textfile"
)

// loadProvider returns the AWS SDK's provider for a profile that names credentials.
func (p *profileProvider) loadProvider(
	ctx context.Context, files *sharedFiles, profile *config.SharedConfig,
) (aws.CredentialsProvider, error) {
	first := firstOfChain(profile)
	process := credentialProcess{command: first.CredentialProcess, timeout: processTimeout}
	adjustClient := func(o *sts.Options) {
		o.BaseEndpoint = stsEndpoint(ctx, profile)
		if isProcess(o.Credentials) {
			o.Credentials = process
		}
	}
	options := []func(*config.LoadOptions) error{
		config.WithSharedConfigFiles([]string{files.config}),
		config.WithSharedCredentialsFiles([]string{files.credentials}),
		config.WithSharedConfigProfile(profile.Profile),
		config.WithRegion(cmp.Or(p.region, profile.Region, "us-east-1")),
		config.WithDefaultsMode(aws.DefaultsModeLegacy), // the mode "auto" would ask the instance metadata service
		config.WithLogger(logging.Nop{}),
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, "trellis")
			if client, ok := o.Client.(*sts.Client); ok {
				o.Client = sts.New(client.Options(), adjustClient)
			}
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.Duration = aws.ToDuration(first.RoleDurationSeconds)
			o.TokenRetriever = tokenFile(first.WebIdentityTokenFile)
			if client, ok := o.Client.(*sts.Client); ok {
				o.Client = sts.New(client.Options(), adjustClient)
			}
		}),
	}
	if p.caFile != "" { // a service with its own authority may also be the STS
		authorities, err := textfile.Read(p.caFile)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		options = append(options, config.WithCustomCABundle(bytes.NewReader(authorities)))
	}
	loaded, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, err
	}
	if isProcess(loaded.Credentials) {
		return process, nil
	}
	return loaded.Credentials, nil
}

// stsEndpoint returns the URL that is configured for STS, or nil for that of the region. The SDK resolves credentials
// before it reads the endpoint for all services.
func stsEndpoint(ctx context.Context, profile *config.SharedConfig) *string {
	ofService, _, _ := profile.GetServiceBaseEndpoint(ctx, sts.ServiceID) // it never fails
	url := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), ofService, profile.BaseEndpoint)
	if url == "" {
		return nil
	}
	return &url
}

// isProcess reports whether a provider is the SDK's for a credential_process, which [credentialProcess] replaces.
func isProcess(provider aws.CredentialsProvider) bool {
	return aws.IsCredentialsProvider(provider, (*processcreds.Provider)(nil))
}

// tokenFile is the path of a web identity token.
type tokenFile string

// GetIdentityToken implements [stscreds.IdentityTokenRetriever]. The SDK's own would send the file's line ending too.
func (path tokenFile) GetIdentityToken() ([]byte, error) {
	text, err := textfile.Read(string(path))
	return bytes.TrimSpace(text), err
}
