package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"

	"gopkg.in/ini.v1"

	"github.com/trellismq/trellis/sdk/textfile"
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
type profiles struct{ config, credentials *ini.File }

// namedProfile returns the profile that the environment names, or "".
func namedProfile() string { return cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE")) }

func selectedProfile() string { return cmp.Or(namedProfile(), "default") }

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
	text, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	options := ini.LoadOptions{
		AllowNestedValues: true, InsensitiveKeys: true, SpaceBeforeInlineComment: true, PreserveSurroundedQuote: true,
	}
	file, err := ini.LoadSources(options, normalizeLines(string(text)))
	if err != nil { // it quotes the line, which may hold a secret
		return nil, fmt.Errorf("%s has a line that is neither a section, a setting nor a comment", path)
	}
	return file, nil
}

// normalizeLines ends each line with LF, and leaves only nested settings indented. Those are the ones that are indented
// further than the setting before them; the INI library would take any indented line after an empty value for one.
func normalizeLines(text string) (normal []byte) {
	outer := math.MaxInt // the indentation of the last setting that is not nested
	for line := range strings.FieldsFuncSeq(text, func(c rune) bool { return c == '\r' || c == '\n' }) {
		content := strings.TrimLeft(line, " \t")
		switch indentation := len(line) - len(content); {
		case content == "" || content[0] == '#' || content[0] == ';':
			continue
		case content[0] == '[':
			outer = math.MaxInt
		case indentation > outer:
			content = line
		default:
			outer = indentation
		}
		normal = append(normal, content+"\n"...)
	}
	return normal
}

// sectionOf returns the settings of a section, or nil if there is none. Spaces and quotes in its header do not count.
func sectionOf(file *ini.File, header string) (p profile) {
	for _, section := range file.Sections() {
		found := splitWords(section.Name())
		if section.Name() != header && strings.Join(found, " ") != header {
			continue
		}
		if p == nil {
			p = make(profile)
		}
		for key, value := range section.KeysHash() {
			if key != processKey {
				value = unquote(value)
			}
			p[key] = value
		}
	}
	return p
}

// get merges the sections of a profile, and returns nil if it has none. The credentials file takes precedence.
func (all profiles) get(name string) profile {
	merged := sectionOf(all.config, "profile "+name)
	if name == "default" && merged == nil {
		merged = sectionOf(all.config, name)
	}
	overriding := sectionOf(all.credentials, name)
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
	ofService := ""
	for _, line := range all.config.Section("services " + p["services"]).Key("sts").NestedValues() {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "endpoint_url" {
			ofService = strings.TrimSpace(value)
		}
	}
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), ofService, p["endpoint_url"],
		regional)
}
