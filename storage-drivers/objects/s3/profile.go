package s3

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"strings"
)

// profile is the settings of one AWS profile.
type profile map[string]string

// Settings of a profile.
const (
	accessKey  = "aws_access_key_id"
	secretKey  = "aws_secret_access_key"
	tokenKey   = "aws_session_token"
	processKey = "credential_process"
)

// profiles are AWS's shared configuration and credentials files.
type profiles struct{ config, credentials sections }

// namedProfile returns the profile that the environment names, or "".
func namedProfile() string { return cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE")) }

func selectedProfile() string { return cmp.Or(namedProfile(), "default") }

func readProfiles() (profiles, error) {
	config, configErr := readSharedFile("AWS_CONFIG_FILE", "config")
	credentials, credentialsErr := readSharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	return profiles{config, credentials}, errors.Join(configErr, credentialsErr)
}

// get merges the sections of a profile, and returns nil if it has none. The credentials file takes precedence.
func (all profiles) get(name string) profile {
	merged := all.config.get("profile " + name)
	if name == "default" && merged == nil {
		merged = all.config.get(name)
	}
	overriding := all.credentials.get(name)
	if merged == nil {
		return overriding
	}
	if overriding[accessKey] != "" && overriding[secretKey] != "" {
		delete(merged, tokenKey) // it belongs to other keys
	} else if merged[accessKey] != "" && merged[secretKey] != "" {
		delete(overriding, accessKey)
		delete(overriding, secretKey)
		delete(overriding, tokenKey)
	}
	maps.Copy(merged, overriding)
	return merged
}

// profileUsesEnvironment reports whether the keys in the environment serve to assume the selected profile's role.
func profileUsesEnvironment() bool {
	all, err := readProfiles()
	if err != nil {
		return false // reported when the profile's turn comes
	}
	seen := make(map[string]bool)
	for name := selectedProfile(); name != "" && !seen[name]; name = all.get(name)["source_profile"] {
		seen[name] = true
		if all.get(name)["credential_source"] == "Environment" {
			return true
		}
	}
	return false
}

// stsEndpoint returns the URL of the Security Token Service, in AWS's order of precedence.
func (all profiles) stsEndpoint(p profile, region string) string {
	regional := "https://sts." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		regional += ".cn"
	}
	ofService := nestedValue(all.config.get("services " + p["services"])["sts"], "endpoint_url")
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), ofService, p["endpoint_url"],
		regional)
}
