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
		"pinned_certs", "trusted_keys", "resolver_pinned_accounts", "pinned_accounts", "keys", "allowed_origins",
		"allowed_accounts"}
	permissions = []string{"permissions", "permission", "default_permissions", "default_permission", "publish", "pub",
		"subscribe", "sub", "import", "export"}
	others = []string{
		// Who may log in, and to which account.
		"user", "username", "users", "account", "accounts", "allow", "deny",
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
	// credentials are the options of such a block with which a client proves who it is.
	credentials = slices.Concat(passwords, []string{"user", "username"})

	// freeMaps have the user's own names as keys.
	freeMaps = []string{"env", "headers", "metadata", "server_metadata"}
)

// Findings are the empty values of a configuration.
type Findings struct {
	// Report has the errors, for which the file is invalid, and the warnings.
	option.Report
	// Unprotected has, as its errors, the values with which a server must not run. A command may still read the file.
	Unprotected option.Report
}

// strictness says which empty values in a part of a configuration keep a server from running.
type strictness uint8

const (
	refusesNone      strictness = iota
	refusesVariables            // in the settings of a plugin, which may give a written "" or [] a meaning
	refusesAll
)

// Check returns the empty values in a parsed configuration.
func Check(tree *option.Value) *Findings {
	found := new(Findings)
	found.walk("", tree, refusesAll)
	return found
}

// IsMeant reports whether a reference has a default, as in ${NAME:-}, so that its value may be empty.
func IsMeant(v *option.Value) bool {
	return v.Variable != nil && strings.Contains(v.Variable.Name, ":-")
}

func (f *Findings) walk(name string, v *option.Value, strict strictness) {
	if slices.Contains(logins, name) {
		f.checkIncludedPassword(v)
	}
	if strict != refusesNone {
		f.checkIncludedRestrictions(name, v)
	}
	if strict == refusesAll && (name == "account" || name == "authorization") {
		f.checkIncludedDefaults(v)
	}
	if has(v, "process", "wasm", "address", "script") {
		strict = min(strict, refusesVariables)
	}
	for _, element := range v.List {
		f.walk(name, element, strict)
	}
	for _, field := range v.Fields {
		if name == "accounts" { // its keys are the user's own names
			f.walk("account", field.Value, strict)
			continue
		}
		key := strings.ToLower(field.Key)
		inner := strict.within(name, field)
		if protects(name, field) && !leavesOriginToHost(v, field) {
			f.checkField(field, inner)
		}
		if slices.Contains(addresses, key) {
			checkAddress(field, &f.Report)
		}
		if inner == refusesAll && isPermissionsBlock(name, key) {
			f.checkPermissions(field)
		}
		f.walk(key, field.Value, inner)
	}
}

// within returns the strictness for a field of the named block.
func (s strictness) within(block string, field option.Field) strictness {
	key := strings.ToLower(field.Key)
	isAuthorization := block == "authorization" || block == "authentication"
	switch {
	case field.Referenced: // it is checked where it is used
		return refusesNone
	case key == "proxy": // its credentials are this server's own, and optional
		return refusesNone
	case isAuthorization && slices.Contains(credentials, key): // the port may have another login
		return refusesNone
	case key == "seal" && s != refusesNone:
		return refusesAll
	case slices.Contains([]string{"transforms", "modules", "storage", "streaming", "rules"}, key),
		slices.Contains(freeMaps, key):
		return min(s, refusesVariables)
	}
	return s
}

func has(block *option.Value, names ...string) bool { return member(block, names...) != nil }

// member returns the value of the last field of a block that has one of the lower-case names, or nil.
func member(block *option.Value, names ...string) *option.Value {
	for _, field := range slices.Backward(block.Fields) {
		if slices.Contains(names, strings.ToLower(field.Key)) {
			return field.Value
		}
	}
	return nil
}

func protects(block string, field option.Field) bool {
	name := strings.ToLower(field.Key)
	isVariable := field.Referenced && name != field.Key // it is checked where it is used
	if isVariable || slices.Contains(freeMaps, block) {
		return slices.Contains(passwords, name)
	}
	return slices.Contains(protecting, name)
}

// leavesOriginToHost reports whether a field is an empty list of origins beside same_origin, which protects without it.
func leavesOriginToHost(block *option.Value, field option.Field) bool {
	sameOrigin := member(block, "same_origin")
	return strings.EqualFold(field.Key, "allowed_origins") && isEmptyList(field.Value) &&
		sameOrigin != nil && sameOrigin.Bool
}

func (f *Findings) checkField(field option.Field, strict strictness) {
	name, v := strings.ToLower(field.Key), field.Value
	for _, value := range append([]*option.Value{v}, v.List...) {
		if isEmptyText(value) && value.Variable != nil {
			f.checkReference(field, value, strict)
			return
		}
	}
	isAllowList := slices.Contains(allowLists, name)
	restricts := isAllowList || slices.Contains(permissions, name)
	hasEntries := len(v.List)+len(v.Fields) > 0
	// An empty password is how a file asks for a login by name alone.
	isPassword := isPasswordKey(name) && isEmptyText(v)
	isSecret := (name == "token" || slices.Contains(keys, name)) && isEmptyText(v)
	protectsNothing := isSecret || isAllowList && (v.Kind == option.List || isEmptyText(v))
	switch {
	case hasEntries:
	case restricts && v.EmptyInclude:
		f.Errorf(field.Pos, "%q would restrict nothing, because its include is empty: add a file, or remove %[1]q",
			field.Key)
	case protectsNothing && strict == refusesAll:
		f.Unprotected.Errorf(field.Pos, "%q is empty, so it protects nothing: fill it in. "+
			"To do without that protection, remove it", field.Key)
	case protectsNothing, isPassword:
		f.Warnf(field.Pos, "%q is empty, so it protects nothing", field.Key)
	}
}

// checkIncludedPassword refuses a user who would log in by name alone, in a block whose include may lack a file.
func (f *Findings) checkIncludedPassword(block *option.Value) {
	if !has(block, "user", "username") || has(block, passwords...) {
		return
	}
	meant := snippet.For(block.Pos.File).Format(snippet.Set("password", ""))
	switch {
	case block.EmptyInclude:
		f.Errorf(block.Pos, "the user has no password, and an include is empty: add a file, or write %s", meant)
	case block.OptionalInclude:
		f.Unprotected.Errorf(block.Pos, "the user has no password, and a file of its include may be missing: "+
			"add that file, or write %s", meant)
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

func isPasswordKey(key string) bool {
	return strings.EqualFold(key, "password") || strings.EqualFold(key, "pass")
}

func isEmptyText(v *option.Value) bool { return v.Kind == option.String && v.Text == "" }

// checkReference reports a reference that has yielded nothing. It is a string with ${NAME}, or $NAME.
func (f *Findings) checkReference(field option.Field, v *option.Value, strict strictness) {
	switch reference := v.Variable.Name; {
	case IsMeant(v):
	case interpolate.Contains(reference):
		f.Errorf(field.Pos, `%q is empty, because %s is: set the variable, or write ${NAME:-} to allow that`,
			field.Key, reference)
	case strict == refusesNone:
		f.Warnf(field.Pos, "%q is empty, because $%s is, so it protects nothing", field.Key, reference)
	case isPasswordKey(field.Key):
		f.Unprotected.Errorf(field.Pos, "%q is empty, because $%s is, so the user's name alone would log in: "+
			"set the variable. If that is meant, write %s",
			field.Key, reference, snippet.For(field.Pos.File).Format(snippet.Set(field.Key, "")))
	default:
		f.Unprotected.Errorf(field.Pos, "%q is empty, because $%s is, so it protects nothing: set the variable. "+
			"To do without that protection, remove %[1]q", field.Key, reference)
	}
}
