package configured

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/sdk/option"
)

// This file decides whether the variables of a command select another server than one that runs with the same file.

var (
	// ambientVariable matches what a login or a service manager sets, and so differs between a server and its commands.
	ambientVariable = regexp.MustCompile(`^(HOME|USER|LOGNAME|PWD|PATH|TMPDIR|INVOCATION_ID|XDG_\w+|` +
		`(CREDENTIALS|RUNTIME|STATE|CACHE|LOGS|CONFIGURATION)_DIRECTORY)$`)
	// credentialKey matches the options for which a shell may have a placeholder, or a newer value.
	credentialKey = regexp.MustCompile(`(?i)pass|token|secret|key|seed|cred|cert|previous`)
	// tuningKey matches the options that do not tell two servers apart, if their type does not show that.
	tuningKey = regexp.MustCompile(`(?i)^(debug|(trace|logtime|max_|sync|compression|no_)\w*|` +
		`\w*(timeout|deadline|interval|duration|delay|ttl|size|limit|budget|buffer|scrub|reserve))$`)
	portKey     = regexp.MustCompile(`(?i)(^|_)(port|https?)$`)
	urlPassword = regexp.MustCompile(`(://[^:/@]*):[^@]*@`)
)

// OtherVariableError is the [ErrNoServer] for a server that runs with the file, but with another value of a variable.
type OtherVariableError struct{ File, Socket, Name string }

func (e *OtherVariableError) Error() string {
	return fmt.Sprintf("%s: %v (the one on --socket %s has another value of %s)", e.File, ErrNoServer, e.Socket, e.Name)
}

func (e *OtherVariableError) Unwrap() error { return ErrNoServer }

// Advice explains why a command has not asked the server that uses its stores.
func (e *OtherVariableError) Advice() string {
	return fmt.Sprintf("A server runs with %s, but has another value of %s than this command. "+
		"Unset %[2]s, or add --socket %s", e.File, e.Name, e.Socket)
}

// mayUseVariables reports false if no variable of this process affects a file.
func mayUseVariables(file string) bool {
	uses := false
	_, err := settingsOf(file, func(name string) (string, bool) {
		_, isSet := os.LookupEnv(name)
		uses = uses || isSet
		return valueOrPlaceholder(name)
	})
	return uses || err != nil
}

// conflictingVariable returns a variable of this process that gives the file other settings than a server has, or "".
func conflictingVariable(file string, hashes map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(hashes)) {
		value, isSet := os.LookupEnv(name)
		if !isSet || ambientVariable.MatchString(name) || admin.HashVariable(value, isSet) == hashes[name] {
			continue
		}
		ours, err := settingsOf(file, valueOrPlaceholder)
		// The server's value is unknown, but any other one shows which settings depend on it.
		theirs, otherErr := settingsOf(file, func(wanted string) (string, bool) {
			switch {
			case wanted != name:
				return valueOrPlaceholder(wanted)
			case hashes[name] == "":
				return "", false
			}
			return "x" + hashes[name], true
		})
		if err != nil || otherErr != nil || !slices.Equal(ours, theirs) {
			return name
		}
	}
	return ""
}

func valueOrPlaceholder(name string) (string, bool) {
	if value, isSet := os.LookupEnv(name); isSet {
		return value, true
	}
	return "unset", true
}

// settingsOf lists the keys and values of a file, except credentials and tuning. It reads no ${file:} reference.
func settingsOf(file string, env config.Environment) ([]string, error) {
	source := syntax.NewSource(syntax.ReadFile)
	source.ReadValue = func(path string) ([]byte, error) { return fmt.Appendf(nil, "x%x", path), nil }
	tree, err := config.ParseFrom(source, file, env)
	if err != nil {
		return nil, err
	}
	return appendSettings(nil, tree, config.Table()), nil
}

// appendSettings lists a value whose fields table describes. That is nil where only a driver knows them.
func appendSettings(list []string, v *option.Value, table *option.Table) []string {
	list = append(list, fmt.Sprint(urlPassword.ReplaceAllString(v.Text, "$1@"), v.Bool, v.Int, v.Float))
	for _, element := range v.List {
		list = appendSettings(list, element, table)
	}
	for _, f := range v.Fields {
		known := table.Lookup(f.Key)
		isIgnored := credentialKey.MatchString(f.Key) || isTuning(f.Key, known)
		if f.Value.Kind != option.Map && isIgnored {
			continue
		}
		var inner *option.Table
		if known != nil {
			inner = known.Table
		}
		list = appendSettings(append(list, f.Key), f.Value, inner)
	}
	return list
}

// isTuning reports whether an option says how a server works, and not which one it is. known may be nil.
func isTuning(key string, known *option.Option) bool {
	if known == nil || tuningKey.MatchString(key) {
		return tuningKey.MatchString(key)
	}
	quantities := []option.Type{
		option.TypeSwitch, option.TypeNumber, option.TypeDuration, option.TypeSeconds, option.TypeSize,
	}
	return slices.Contains(quantities, known.Type) && !portKey.MatchString(key)
}
