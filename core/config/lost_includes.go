package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// This file refuses a reload that would lift a restriction because an included file is missing or empty. Only the
// active configuration shows what the file was for.

var (
	loginSections = []string{"authorization", "accounts", "auth"}
	portSections  = []string{"tls", "leafnodes", "cluster", "gateway", "websocket", "mqtt"}
	// restrictions are the options within those sections whose absence allows more.
	restrictions = []string{
		"authorization", "authentication", "tls", "verify", "verify_and_map", "ca_file", "pinned_certs", "ocsp_peer",
		"permissions", "permission", "default_permissions", "default_permission", "publish", "pub", "subscribe", "sub",
		"allow", "deny", "allowed_connection_types", "connection_types", "source_networks", "times", "proxy_required",
	}
	// loginBlocks hold credentials, themselves or in their elements.
	loginBlocks = []string{"authorization", "authentication", "users"}
	// namedEntries are the blocks whose keys are the user's own names.
	namedEntries = []string{"accounts", "mappings", "maps"}
)

// includeCheck compares the trees of two configurations.
type includeCheck struct {
	files     map[string]bool // those that contribute to the new tree
	opensPort bool            // clients must log in with the old configuration, and the new file has no login
}

// refuseLostIncludes returns an error for the first restriction that has gone together with its included file.
func refuseLostIncludes(old, next *Options) error {
	if old.Written == nil || next.Written == nil {
		return nil
	}
	before, after := old.Written.Written(), next.Written.Written()
	c := includeCheck{
		files:     map[string]bool{before.Pos.File: true},
		opensPort: old.requiresLogin() && (next.gaps.hasFormerLogin || !next.requiresLogin()),
	}
	c.addFiles(after)
	return c.compare(nil, before, after, false)
}

func (c *includeCheck) addFiles(v *option.Value) {
	for _, element := range v.List {
		c.addFiles(element)
	}
	for _, field := range v.Fields {
		c.files[field.Pos.File] = true
		c.addFiles(field.Value)
	}
}

// compare checks the value at a path of lower-case keys. mayLackFile says whether an enclosing block has an include
// that tolerates the loss of a file.
func (c *includeCheck) compare(path []string, before, after *option.Value, mayLackFile bool) error {
	mayLackFile = mayLackFile || after.EmptyInclude || after.OptionalInclude
	remaining := usersByName(after)
	for _, user := range before.List {
		if same := remaining[userName(user)]; same != nil {
			if err := c.compare(path, user, same, mayLackFile); err != nil {
				return err
			}
		}
	}
	kept := make(map[string]*option.Value, len(after.Fields))
	for _, field := range after.Fields {
		kept[field.Key] = field.Value
	}
	for _, field := range before.Fields {
		fieldPath := append(slices.Clip(path), strings.ToLower(field.Key))
		lostFile := mayLackFile && !c.files[field.Pos.File]
		if same := kept[field.Key]; same != nil {
			if err := c.compare(fieldPath, field.Value, same, mayLackFile); err != nil {
				return err
			}
		} else if lostFile && (c.restricts(fieldPath, field.Value) || weakensLogin(fieldPath, after)) {
			return fmt.Errorf("config reload would remove %q and allow more, because %s is empty or no longer "+
				"included: restore the file, or restart the server to do without it", field.Key, field.Pos.File)
		}
	}
	return nil
}

// restricts reports whether the server allows more without the option at a path.
func (c *includeCheck) restricts(path []string, v *option.Value) bool {
	section := Table().Lookup(path[0])
	isOff := v.Kind == option.Bool && !v.Bool
	if section == nil || isOff {
		return false
	}
	isLogin := slices.Contains(loginSections, section.Name)
	switch {
	case isLogin && c.opensPort:
		return true
	case len(path) == 1: // any other port goes with its section
		return section.Name == "tls"
	case !isLogin && !slices.Contains(portSections, section.Name):
		return false
	}
	block, name := path[len(path)-2], path[len(path)-1]
	return slices.Contains(restrictions, name) && !slices.Contains(namedEntries, block)
}

// weakensLogin reports whether the option at a path was a credential, without which the remaining block admits a user
// by name alone, or everybody on its port.
func weakensLogin(path []string, remaining *option.Value) bool {
	if len(path) < 2 || !slices.Contains(loginBlocks, path[len(path)-2]) {
		return false
	}
	switch name := path[len(path)-1]; {
	case name == "password" || name == "pass":
		return isSet(remaining, "user", "username") && fieldNamed(remaining, "password", "pass") == nil
	case len(path) == 3 && path[1] != "users" && slices.Contains(portCredentials, name):
		isClosed := lacksIncludedUsers(remaining) // checkPort then admits none
		return !isClosed && !isSet(remaining, portCredentials...)
	}
	return false
}

func usersByName(list *option.Value) map[string]*option.Value {
	users := make(map[string]*option.Value)
	for _, element := range list.List {
		if name := userName(element); name != "" {
			users[name] = element
		}
	}
	return users
}

// userName returns the name or nkey of a user's entry, and "" for any other value.
func userName(entry *option.Value) string {
	if field := fieldNamed(entry, "user", "username", "nkey"); field != nil {
		return field.Value.Text
	}
	return ""
}
