package emptyvalue

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/interpolate"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// The names of the options that protect, with their aliases.
var (
	passwords = []string{"token", "password", "pass"}
	keys      = []string{"key", "ek", "encryption_key", "encryption_password", "secret", "secrets", "secret_key",
		"bind_password"}
	// allowLists allow everything if they have no element.
	allowLists = []string{"allowed_connection_types", "connection_types", "clients", "source_networks", "times",
		"pinned_certs", "trusted_keys", "resolver_pinned_accounts", "pinned_accounts", "keys"}
	permissions = []string{"permissions", "permission", "default_permissions", "default_permission", "publish", "pub",
		"subscribe", "sub", "import", "export"}
	others = []string{
		// Who may log in, and to which account.
		"user", "username", "users", "account", "accounts", "allowed_accounts", "allowed_origins", "allow", "deny",
		"operator", "operators", "roots", "root_operator", "root_operators", "trusted", "operatorjwtpath", "src",
		// Without these, nothing is encrypted, or every public authority is trusted.
		"cert", "cert_file", "key_file", "keys_file", "ca_file", "root", "client_ca", "client_cacert",
		// An empty host is every interface.
		"host", "net",
	}
	addresses  = []string{"listen", "http", "https"}
	protecting = slices.Concat(passwords, keys, allowLists, permissions, others)

	// logins are the blocks, and the lists of blocks, that define a user.
	logins = []string{"authorization", "authentication", "users"}

	// freeMaps have the user's own names as keys.
	freeMaps = []string{"env", "headers", "metadata", "server_metadata"}
)

// Check returns the errors and warnings about the empty values in a parsed configuration.
func Check(tree *option.Value) *option.Report {
	report := new(option.Report)
	walk("", tree, report)
	return report
}

func walk(name string, v *option.Value, report *option.Report) {
	if slices.Contains(logins, name) {
		checkIncludedPassword(v, report)
	}
	for _, element := range v.List {
		walk(name, element, report)
	}
	for _, field := range v.Fields {
		if protects(name, field) {
			checkField(field, report)
		}
		if slices.Contains(addresses, strings.ToLower(field.Key)) {
			checkAddress(field, report)
		}
		walk(strings.ToLower(field.Key), field.Value, report)
	}
}

func protects(block string, field option.Field) bool {
	name := strings.ToLower(field.Key)
	isVariable := field.Referenced && name != field.Key // it is checked where it is used
	if isVariable || slices.Contains(freeMaps, block) {
		return slices.Contains(passwords, name)
	}
	return slices.Contains(protecting, name)
}

func checkField(field option.Field, report *option.Report) {
	name, v := strings.ToLower(field.Key), field.Value
	for _, value := range append([]*option.Value{v}, v.List...) {
		if isEmptyText(value) && value.Variable != nil {
			checkReference(field, value.Variable.Name, report)
			return
		}
	}
	isSecret := slices.Contains(passwords, name) || slices.Contains(keys, name)
	isAllowList := slices.Contains(allowLists, name)
	restricts := isAllowList || slices.Contains(permissions, name)
	hasEntries := len(v.List)+len(v.Fields) > 0
	switch {
	case hasEntries:
	case restricts && v.EmptyInclude:
		report.Errorf(field.Pos, "%q would restrict nothing, because its include is empty: add a file, or remove %[1]q",
			field.Key)
	case isSecret && isEmptyText(v), isAllowList && (v.Kind == option.List || isEmptyText(v)):
		report.Warnf(field.Pos, "%q is empty, so it protects nothing", field.Key)
	}
}

// checkIncludedPassword refuses a user who would log in by name alone, in a block with an empty include. It warns if
// the block has a pattern that still matches: the user may log in with a certificate.
func checkIncludedPassword(block *option.Value, report *option.Report) {
	has := func(names ...string) bool {
		return slices.ContainsFunc(block.Fields, func(f option.Field) bool {
			return slices.Contains(names, strings.ToLower(f.Key))
		})
	}
	switch {
	case !has("user", "username") || has(passwords...):
	case block.EmptyInclude:
		report.Errorf(block.Pos, "the user has no password, and an include is empty: add a file, or write %s",
			snippet.For(block.Pos.File).Format(snippet.Set("password", "")))
	case block.OptionalInclude:
		report.Warnf(block.Pos, "the user has no password: a file of its include may be missing")
	}
}

// checkAddress refuses "${HOST}:4222" with an empty host, which is every interface.
func checkAddress(field option.Field, report *option.Report) {
	v := field.Value
	if v.Variable == nil || !strings.HasPrefix(v.Text, ":") {
		return
	}
	host, _, hasPort := strings.Cut(v.Variable.Name, "}:")
	if hasPort && !strings.Contains(host, ":-") {
		report.Errorf(field.Pos, "%q has no host, because %s} is empty: set the variable, or write ${NAME:-} to "+
			"listen on every interface", field.Key, host)
	}
}

func isEmptyText(v *option.Value) bool { return v.Kind == option.String && v.Text == "" }

// checkReference reports a reference that has yielded nothing. It is a string with ${NAME}, or the NAME of $NAME.
func checkReference(field option.Field, reference string, report *option.Report) {
	switch {
	case !interpolate.Contains(reference):
		report.Warnf(field.Pos, "%q is empty, because $%s is, so it protects nothing", field.Key, reference)
	case !strings.Contains(reference, ":-"):
		report.Errorf(field.Pos, `%q is empty, because %s is: set the variable, or write ${NAME:-} to allow that`,
			field.Key, reference)
	}
}
