package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config/emptyvalue"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// This file handles blocks that are meant to hold credentials, and have none. Other empty values are found by package
// emptyvalue.

// portCredentials are the options of an authorization block that make its port ask for a login.
var portCredentials = []string{"user", "username", "token", "nkey", "users"}

const withoutIncludedLogin = "To do without a login, remove its include, or write a comment into that file"

// checkEmptyLogins keeps a port closed if its list of users is empty. It notes as gaps the other blocks that look like
// a login and are none. The options must have been read from the tree without errors.
func checkEmptyLogins(o *Options, tree *option.Value, report *option.Report) {
	for _, field := range tree.Fields {
		known := Table().Lookup(field.Key)
		if known == nil {
			continue
		}
		switch known.Name {
		case "auth":
			checkClientUsers(o, field, report)
			if len(field.Value.List) == 0 {
				o.gaps.ifOpen.Errorf(field.Pos, "%q is empty, so everyone is admitted: add an entry, or remove it",
					field.Key)
			}
		case "authorization":
			checkClientUsers(o, field, report)
			checkCredentials(field, &o.gaps.ifOpen)
			checkEmptiedBlock(field, &o.gaps.ifUnverified)
			checkEmptyPassword(field, &o.gaps.always)
		case "accounts":
			checkAccountUsers(o, field, report)
		case "leafnodes", "cluster", "gateway", "websocket", "mqtt":
			checkPort(o, known.Name, field, report)
		}
	}
	switch {
	case tree.BlankInclude:
		o.gaps.ifOpen.Errorf(tree.Pos, "the configuration has no login for clients, and a file that it includes is "+
			"missing or empty: restore that file. "+withoutIncludedLogin)
	case tree.EmptyInclude && !o.requiresLogin():
		// A file of comments is as deliberate as a main file without a login.
		report.Warnf(tree.Pos, "the configuration has no login for clients, and one of its includes has only comments")
	}
}

func checkAccountUsers(o *Options, accounts option.Field, report *option.Report) {
	if accounts.Value.EmptyInclude {
		checkClientUsers(o, accounts, report)
		return
	}
	if o.hasOnlySystemAccount() && o.Authorization == nil {
		return // the default account is open whether the system account has users or not
	}
	for _, account := range accounts.Value.Fields {
		checkClientUsers(o, account, report)
		checkOptionalInclude(account, &o.gaps.ifOpen)
	}
}

// checkClientUsers checks a block that may define who logs in as a client.
func checkClientUsers(o *Options, block option.Field, report *option.Report) {
	incomplete := lacksIncludedUsers(block.Value)
	if incomplete {
		o.LoginRequired = true
	}
	switch {
	case o.hasClientCredentials():
	case incomplete:
		report.Warnf(block.Pos, "no client can log in: there are no users, and an include in %q is empty", block.Key)
	case fieldNamed(block.Value, "users") != nil:
		o.LoginRequired = true
		report.Warnf(block.Pos, `no client can log in, because "users" is empty. To admit everyone, remove "users"`)
	}
}

// checkPort checks the login of a port other than that of clients.
func checkPort(o *Options, port string, section option.Field, report *option.Report) {
	withoutOwnLogin := &o.gaps.ifOpen // the port then has that of clients
	if port == "cluster" || port == "gateway" {
		withoutOwnLogin = &o.gaps.always
	}
	block := fieldNamed(section.Value, "authorization", "authentication")
	switch {
	case block == nil:
		if section.Value.BlankInclude && isSet(section.Value, "listen", "port") {
			withoutOwnLogin.Errorf(section.Pos, "%q has no authorization, and a file that it includes is missing or "+
				"empty: restore that file. "+withoutIncludedLogin, section.Key)
		} else if section.Value.EmptyInclude && (port == "cluster" || port == "gateway") {
			report.Warnf(section.Pos, "%q has no authorization, and one of its includes has only comments", section.Key)
		}
	case isSet(block.Value, portCredentials...):
		checkEmptyPassword(*block, &o.gaps.always)
	case !lacksIncludedUsers(block.Value):
		checkCredentials(*block, &o.gaps.always)
		switch {
		case port != "cluster" && port != "gateway":
			checkEmptiedBlock(*block, &o.gaps.ifUnverified)
		case fieldNamed(section.Value, "tls") == nil: // with TLS, a peer always needs a certificate
			checkEmptiedBlock(*block, &o.gaps.always)
		}
	case port != "leafnodes":
		report.Errorf(block.Pos, "%s: %q has no credentials, because its include is empty: add a file, or remove %[2]q",
			port, block.Key)
	case o.LeafNodes.Authorization != nil: // a later block under the alias may have replaced this one
		o.LeafNodes.Authorization.LoginRequired = true
		report.Warnf(block.Pos, "no leaf node can log in: %q has no users, and its include is empty", block.Key)
	}
}

// checkCredentials reports an authorization block that names a login, given that it has none.
func checkCredentials(block option.Field, gaps *option.Report) {
	named := fieldNamed(block.Value, portCredentials...)
	password := fieldNamed(block.Value, "password", "pass")
	switch {
	case named != nil && emptyvalue.IsMeant(named.Value):
	case named != nil:
		gaps.Errorf(named.Pos, "%s, so %q asks for no login: fill it in. To do without that login, remove %s",
			emptiness(*named), block.Key, quotedKeys(named, password))
	case password != nil && !password.Referenced:
		gaps.Errorf(password.Pos, "%q has no user, so %q asks for no login: add %s. To do without that login, "+
			"remove %[1]q",
			password.Key, block.Key, snippet.For(block.Pos.File).Format(snippet.Set("user", snippet.Elided{})))
	default:
		checkOptionalInclude(block, gaps)
	}
}

func checkOptionalInclude(block option.Field, gaps *option.Report) {
	if block.Value.OptionalInclude {
		gaps.Errorf(block.Pos, "%q has no login, and a file of its include may be missing: restore that file. "+
			"To do without a login, include the other files by their names", block.Key)
	}
}

func checkEmptiedBlock(block option.Field, gaps *option.Report) {
	if len(block.Value.Fields) == 0 {
		gaps.Errorf(block.Pos, "%q is empty, so it asks for no login: add a user and a password, or remove it",
			block.Key)
	}
}

// checkEmptyPassword reports a single user whose password comes from an empty variable.
func checkEmptyPassword(block option.Field, gaps *option.Report) {
	password := fieldNamed(block.Value, "password", "pass")
	if password == nil || isSet(block.Value, "password", "pass") || !isSet(block.Value, "user", "username") {
		return
	}
	if password.Value.Variable != nil && !emptyvalue.IsMeant(password.Value) {
		gaps.Errorf(password.Pos, "%s, so the user's name alone would log in: set the variable. "+
			"If that is meant, write %s",
			emptiness(*password), snippet.For(block.Pos.File).Format(snippet.Set(password.Key, "")))
	}
}

// emptiness says that a field is empty, and names its variable.
func emptiness(field option.Field) string {
	if v := field.Value.Variable; v != nil {
		return fmt.Sprintf("%q is empty, because $%s is", field.Key, v.Name)
	}
	return fmt.Sprintf("%q is empty", field.Key)
}

// quotedKeys names a field, and a second one unless that is nil.
func quotedKeys(first, second *option.Field) string {
	if second == nil {
		return fmt.Sprintf("%q", first.Key)
	}
	return fmt.Sprintf("%q and %q", first.Key, second.Key)
}

// lacksIncludedUsers reports whether a block, or its list of users, has an include that has added nothing.
func lacksIncludedUsers(block *option.Value) bool {
	users := fieldNamed(block, "users")
	return block.EmptyInclude || users != nil && users.Value.EmptyInclude
}

// fieldNamed returns the last field of a block that has one of the lower-case names, or nil.
func fieldNamed(block *option.Value, names ...string) *option.Field {
	for i, field := range slices.Backward(block.Fields) {
		if slices.Contains(names, strings.ToLower(field.Key)) {
			return &block.Fields[i]
		}
	}
	return nil
}

// isSet reports whether one of the named fields has a value other than an empty string or list.
func isSet(block *option.Value, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		field := fieldNamed(block, name)
		if field == nil {
			return false
		}
		v := field.Value
		return v.Text != "" || len(v.List) > 0 || v.Kind != option.String && v.Kind != option.List
	})
}
