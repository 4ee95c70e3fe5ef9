package s3

import (
	"errors"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/trellismq/trellis/sdk/option"
)

var (
	endpointOption = option.Text("endpoint").Default("https://s3.amazonaws.com").
			Doc("URL of the service, without a path. Without a scheme, it is https.").
			Check(func(n *option.Node, text string) {
			if _, err := parseEndpoint(text); err != nil {
				n.Errorf("%v", err)
			}
		})
	bucketOption = option.Text("bucket").Required().
			Doc("Name of the bucket, which must exist.").
			Check(func(n *option.Node, name string) {
			if err := s3utils.CheckValidBucketName(name); err != nil {
				n.Errorf("bucket %q: %v", name, err)
			}
		})
	regionOption = option.Text("region").
			Doc("Region of the bucket. The default is AWS_REGION, or what the service answers.")
	accessKeyOption = option.Text("access_key").AlwaysReloads().
			Doc("ID of the access key. Without one, the usual credential chain is used.")
	secretKeyOption = option.Text("secret_key").Secret().AlwaysReloads().
			Doc("Secret of the access key.")
	tokenOption = option.Text("session_token").Secret().AlwaysReloads().
			Doc("Token of a temporary access key.")
	pathStyleOption = option.Switch("path_style").
			Doc("Whether the bucket is in the path of URLs, not in the host name. The default suits the endpoint.")
	caFileOption = option.Text("ca_file").
			Doc("PEM file with the authorities of the service's certificate, in place of the system's.")

	table = option.NewTable(endpointOption, bucketOption, regionOption, accessKeyOption, secretKeyOption, tokenOption,
		pathStyleOption, caFileOption).Check(checkKeys).Preflight(preflight)
)

func checkKeys(n *option.Node, s *option.Settings) {
	given := s.Has("access_key") || s.Has("secret_key") || s.Has("session_token")
	if given && (accessKeyOption.Get(s) == "" || secretKeyOption.Get(s) == "") {
		n.Errorf("give both access_key and secret_key, not empty, or neither")
	}
}

// errEndpoint does not repeat the value, which may hold a password.
var errEndpoint = errors.New(`endpoint must be a URL such as "https://host:9000", without a user, a path or a query`)

func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		u.User != nil || u.Path != "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errEndpoint
	}
	return u, nil
}
