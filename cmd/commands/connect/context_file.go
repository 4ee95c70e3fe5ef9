package connect

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/textfile"
)

// contextFile is a context of the nats command, as that saves it.
type contextFile struct {
	URL string `json:"url"`
	contextLogin
	Cert        string `json:"cert"`
	Key         string `json:"key"`
	CA          string `json:"ca"`
	TLSFirst    bool   `json:"tls_first"`
	Proxy       string `json:"socks_proxy"`
	InboxPrefix string `json:"inbox_prefix"`
	Domain      string `json:"jetstream_domain"`
	APIPrefix   string `json:"jetstream_api_prefix"`

	// These have no bearing on our commands, none of which reads the advisories of JetStream.
	Name        string `json:"name"`
	Description string `json:"description"`
	ColorScheme string `json:"color_scheme"`
	EventPrefix string `json:"jetstream_event_prefix"`
}

// contextLogin is the part of a context that says who connects.
type contextLogin struct {
	User     string `json:"user"`
	Password string `json:"password"`
	Token    string `json:"token"`
	Creds    string `json:"creds"`
	NKey     string `json:"nkey"`
	JWT      string `json:"user_jwt"`
	Seed     string `json:"user_seed"`
}

// readContext reads the context with a name, or the file at a path.
func readContext(name string) (contextFile, error) {
	path, err := contextPath(name)
	if err != nil {
		return contextFile{}, err
	}
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) && path != name {
		return contextFile{}, fmt.Errorf("%s does not exist%s", path, knownContexts(filepath.Dir(path)))
	}
	if err != nil {
		return contextFile{}, err
	}
	defer clear(text)
	c, err := parseContext(text)
	if err != nil {
		return contextFile{}, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// contextPath returns where the nats command keeps a context, which is the same on all systems.
func contextPath(name string) (string, error) {
	if strings.ContainsAny(name, `/\`) {
		return name, nil
	}
	root := os.Getenv("XDG_CONFIG_HOME")
	if root == "" {
		home, err := homeDir()
		if err != nil {
			return "", err
		}
		root = filepath.Join(home, ".config")
	}
	return filepath.Join(root, "nats", "context", name+".json"), nil
}

// homeDir prefers the user database to $HOME, as the nats command does.
func homeDir() (string, error) {
	if u, err := user.Current(); err == nil && u.HomeDir != "" {
		return u.HomeDir, nil
	}
	return os.UserHomeDir()
}

// knownContexts returns a sentence that lists the contexts in a folder, or "".
func knownContexts(dir string) string {
	entries, _ := os.ReadDir(dir) // it is only a hint
	var names []string
	for _, entry := range entries {
		if name, isContext := strings.CutSuffix(entry.Name(), ".json"); isContext {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(". The contexts are %q", names)
}

// parseContext refuses every field that has a value and is not in contextFile, since it may affect the connection. Its
// errors quote no value, which could be a secret.
func parseContext(text []byte) (c contextFile, err error) {
	var fields map[string]any
	err = json.Unmarshal(text, &fields)
	if syntax, invalid := errors.AsType[*json.SyntaxError](err); invalid {
		line := 1 + bytes.Count(text[:min(int(syntax.Offset), len(text))], []byte("\n"))
		return c, fmt.Errorf("line %d is not valid JSON", line)
	}
	if err != nil || fields == nil {
		return c, errors.New("it is not a JSON object")
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !isContextField(name) && !isEmpty(fields[name]) {
			return c, unsupportedField(name)
		}
	}
	err = json.Unmarshal(text, &c)
	if wrong, mistyped := errors.AsType[*json.UnmarshalTypeError](err); mistyped {
		name := wrong.Field[strings.LastIndex(wrong.Field, ".")+1:]
		return contextFile{}, fmt.Errorf("%s must be a %s", name, wrong.Type)
	}
	return c, err
}

// isContextField ignores case, as encoding/json does.
func isContextField(name string) bool {
	return slices.ContainsFunc(reflect.VisibleFields(reflect.TypeFor[contextFile]()), func(f reflect.StructField) bool {
		return !f.Anonymous && strings.EqualFold(f.Tag.Get("json"), name)
	})
}

func isEmpty(value any) bool {
	if list, isList := value.([]any); isList {
		return len(list) == 0
	}
	return value == nil || value == "" || value == false
}

func unsupportedField(name string) error {
	switch {
	case name == "nsc":
		return errors.New("nsc is not supported. Use a context with the user's file in creds")
	case strings.HasPrefix(name, "windows_"):
		return fmt.Errorf("%.64q is not supported. Use a context with files in cert, key and ca", name)
	}
	return fmt.Errorf("the field %.64q is unknown, and may affect the connection. Use a context without it", name)
}
