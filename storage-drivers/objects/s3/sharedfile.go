package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/trellismq/trellis/sdk/textfile"
)

// sharedFiles has the paths at which the SDK finds AWS's shared configuration and credentials.
type sharedFiles struct {
	config, credentials string
	copies              []string // those of the paths that are temporary
}

func openSharedFiles() (*sharedFiles, error) {
	f := new(sharedFiles)
	var configErr, credentialsErr error
	f.config, configErr = f.open("AWS_CONFIG_FILE", "config")
	f.credentials, credentialsErr = f.open("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if err := errors.Join(configErr, credentialsErr); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// open returns the path for the file that a variable names, or else for one in ~/.aws. It is that of an empty file if
// there is no such file, or if the home folder is closed to this user. A file that is there and cannot be read is an
// error: the SDK would go on without it, which changes the identity.
func (f *sharedFiles) open(variable, name string) (string, error) {
	named := os.Getenv(variable)
	path := expandPath(named)
	if home, err := os.UserHomeDir(); named == "" && err == nil {
		path = filepath.Join(home, ".aws", name)
	}
	info, err := os.Stat(path)
	if named != "" && errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("%s: %w", variable, err)
	}
	if err != nil || info.IsDir() {
		return os.DevNull, nil
	}
	content, err := textfile.ReadRaw(path, textfile.MaxSize)
	if err != nil {
		return "", err
	}
	decoded, err := textfile.Decode(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	text, err := prepareForSDK(string(decoded))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	if text == string(content) {
		return path, nil
	}
	return f.addCopy(path, text)
}

// addCopy returns the path of a temporary file with a text, which only this user can read. The SDK reads only files.
func (f *sharedFiles) addCopy(original, text string) (string, error) {
	file, err := os.CreateTemp("", "trellis-aws-")
	if err != nil {
		return "", fmt.Errorf("copying %s: %w", original, err)
	}
	f.copies = append(f.copies, file.Name())
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Close()); err != nil {
		return "", fmt.Errorf("copying %s: %w", original, err)
	}
	return file.Name(), nil
}

func (f *sharedFiles) close() {
	for _, path := range f.copies {
		_ = os.Remove(path) // this process has just created it
	}
}

// loadProfile returns the selected profile. It may be absent, unless the environment names it.
func (f *sharedFiles) loadProfile(ctx context.Context) (config.SharedConfig, error) {
	profile, err := config.LoadSharedConfigProfile(ctx, selectedProfile(), func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles = []string{f.config}
		o.CredentialsFiles = []string{f.credentials}
	})
	missing, ok := errors.AsType[config.SharedConfigProfileNotExistError](err)
	switch {
	case !ok || missing.Profile != selectedProfile(): // the latter is a source_profile
		return profile, err
	case namedProfile() != "":
		return profile, errors.New("it is in neither of the shared files")
	}
	return profile, nil
}

var (
	unixVariable    = regexp.MustCompile(`\$\w+|\$\{[^}]*\}`)
	windowsVariable = regexp.MustCompile(`\$\w+|\$\{[^}]*\}|%[^%]+%`)
	homePrefix      = regexp.MustCompile(`^~[^/\\]*`)
)

// expandPath replaces variables, and then a leading ~ or ~user. What is unknown stays as it is.
func expandPath(path string) string {
	variable := unixVariable
	if runtime.GOOS == "windows" {
		variable = windowsVariable
	}
	path = variable.ReplaceAllStringFunc(path, func(reference string) string {
		if value, isSet := os.LookupEnv(strings.Trim(reference, "${}%")); isSet {
			return value
		}
		return reference
	})
	return homePrefix.ReplaceAllStringFunc(path, homeOf)
}

// homeOf returns the folder that ~ or ~user stands for, or else its argument.
func homeOf(prefix string) string {
	find := func() (*user.User, error) { return user.Lookup(prefix[1:]) }
	if prefix == "~" {
		if home, err := os.UserHomeDir(); err == nil {
			return home
		}
		find = user.Current
	}
	owner, err := find()
	if err != nil {
		return prefix
	}
	return owner.HomeDir
}
