package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"gopkg.in/ini.v1"
)

// profile is the settings of one AWS profile.
type profile map[string]string

// profiles are AWS's shared configuration and credentials files.
type profiles struct{ config, credentials *ini.File }

func selectedProfile() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

func readProfiles() (profiles, error) {
	config, configErr := readSharedFile("AWS_CONFIG_FILE", "config")
	credentials, credentialsErr := readSharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	return profiles{config, credentials}, errors.Join(configErr, credentialsErr)
}

// readSharedFile reads the file that a variable names, or else one in ~/.aws. A missing file is empty.
func readSharedFile(variable, name string) (*ini.File, error) {
	path := os.Getenv(variable)
	if home, err := os.UserHomeDir(); path == "" && err == nil {
		path = filepath.Join(home, ".aws", name)
	}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	options := ini.LoadOptions{AllowNestedValues: true, InsensitiveKeys: true, SpaceBeforeInlineComment: true}
	file, err := ini.LoadSources(options, text)
	if err != nil { // it quotes the line, which may hold a secret
		return nil, fmt.Errorf("%s has a line that is neither a section, a setting nor a comment", path)
	}
	return file, nil
}

// get merges the sections of a profile. The credentials file takes precedence.
func (all profiles) get(name string) profile {
	section := "profile " + name
	if name == "default" && !all.config.HasSection(section) {
		section = name
	}
	merged := profile(all.config.Section(section).KeysHash())
	for _, key := range all.credentials.Section(name).Keys() {
		merged[key.Name()] = key.Value()
	}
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
	ofService := ""
	for _, line := range all.config.Section("services " + p["services"]).Key("sts").NestedValues() {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "endpoint_url" {
			ofService = strings.TrimSpace(value)
		}
	}
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), ofService, p["endpoint_url"],
		regional)
}
