package config

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// location is a place in a tree, with the option that describes the value there.
type location struct {
	path   []string
	option *option.Option // nil if no table describes it, as in a driver's settings
}

func topLevel() location { return location{option: &option.Option{Table: Table()}} }

// sharedOptions are those that the settings of drivers have in common with the server's own.
var sharedOptions = sync.OnceValue(func() *option.Table {
	return option.NewTable(auth.PermissionsOption("permissions").Alias("permission"))
})

// name returns the last key of the path, which must have one.
func (l location) name() string { return l.path[len(l.path)-1] }

func (l location) String() string { return strings.Join(l.path, ".") }

// child returns the location of a field. The path has an option's name, whichever alias is written.
func (l location) child(key string) location {
	var o *option.Option
	switch {
	case l.option == nil || l.option.Table == nil:
		o = sharedOptions().Lookup(key)
	case strings.HasPrefix(string(l.option.Type), "map of"):
		o = &option.Option{Name: key, Table: l.option.Table}
	default:
		o = l.option.Table.Lookup(key)
	}
	if o != nil {
		key = o.Name
	}
	return location{append(slices.Clip(l.path), key), o}
}

var (
	// secretName matches the names of secrets that no table describes.
	secretName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)(^|_)(pass|password|token|secret|key|seed|dsn|previous)$`)
	})
	urlWithUser = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\w+://[^/\s]+@`) })
)

// holdsSecret reports whether a value at the location is a secret.
func (l location) holdsSecret(v *option.Value) bool {
	switch {
	case strings.Contains(v.Text, "@") && urlWithUser().MatchString(v.Text):
		return true
	case l.option != nil:
		return l.option.Secret
	}
	return v.Kind != option.Map && secretName().MatchString(l.name())
}

// holdsDenials reports whether the location is that of a list of denied subjects or topics.
func (l location) holdsDenials() bool {
	isOwnOption := l.option != nil && len(l.path) > 0 // a plugin's settings may give these names any meaning
	return isOwnOption && slices.Contains([]string{"deny", "deny_topics", "deny_imports", "deny_exports"}, l.name())
}

// holdsCondition reports whether the location is in the condition of a rule for logins.
func (l location) holdsCondition() bool {
	rules := slices.Index(l.path, "rules")
	if rules < 0 || rules == len(l.path)-1 || l.path[0] != "auth" {
		return false
	}
	return l.path[rules+1] == "claims" || l.path[rules+1] == "groups"
}
