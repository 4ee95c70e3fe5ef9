package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// This file handles blocks that are meant to hold credentials, and have none. A single empty value, such as a
// token, is found by package emptyvalue.

// portCredentials are the options of an authorization block that make its port ask for a login.
var portCredentials = []string{"user", "username", "token", "nkey", "users"}

// checkEmptyLogins keeps a port closed if its credentials are to come from files that are missing or empty. It warns of
// the other blocks that look like a login and are none. The options must have been read from the tree without errors.
func checkEmptyLogins(o *Options, tree *option.Value, report *option.Report) {
	for _, field := range tree.Fields {
		known := Table().Lookup(field.Key)
		if known == nil {
			continue
		}
		switch known.Name {
		case "auth":
			checkClientUsers(o, field, report)
		case "authorization":
			checkClientUsers(o, field, report)
			warnOfPasswordAlone(field, report)
		case "accounts":
			checkAccountUsers(o, field, report)
		case "leafnodes", "cluster", "gateway", "websocket", "mqtt":
			if block := fieldNamed(field.Value, "authorization", "authentication"); block != nil {
				checkPortLogin(o, known.Name, *block, report)
				warnOfPasswordAlone(*block, report)
			} else if field.Value.EmptyInclude && (known.Name == "cluster" || known.Name == "gateway") {
				report.Warnf(field.Pos, "%q has no authorization, and one of its includes is empty", field.Key)
			}
		}
	}
	if tree.EmptyInclude && !o.requiresLogin() {
		report.Warnf(tree.Pos, "the configuration has no credentials for clients, and one of its includes is empty")
	}
}

func checkAccountUsers(o *Options, accounts option.Field, report *option.Report) {
	if accounts.Value.EmptyInclude {
		checkClientUsers(o, accounts, report)
		return
	}
	onlySystem := len(o.Accounts) == 1 && o.Accounts[0].Name == cmp.Or(o.System.Account, SystemAccount)
	if onlySystem && o.Authorization == nil {
		return // the default account is open whether the system account has users or not
	}
	for _, account := range accounts.Value.Fields {
		checkClientUsers(o, account, report)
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
		report.Warnf(block.Pos, `"users" is empty, so it protects nothing`)
	case block.Value.OptionalInclude:
		report.Warnf(block.Pos, "%q has no credentials: a file of its include may be missing", block.Key)
	}
}

// checkPortLogin checks the authorization block of a port other than that of clients.
func checkPortLogin(o *Options, port string, block option.Field, report *option.Report) {
	switch {
	case isSet(block.Value, portCredentials...):
	case !lacksIncludedUsers(block.Value):
		if fieldNamed(block.Value, "users") != nil {
			report.Warnf(block.Pos, `"users" is empty, so it protects nothing`)
		} else if block.Value.OptionalInclude {
			report.Warnf(block.Pos, "%s: %q has no credentials: a file of its include may be missing", port, block.Key)
		}
	case port != "leafnodes":
		report.Errorf(block.Pos, "%s: %q has no credentials, because its include is empty: add a file, or remove %[2]q",
			port, block.Key)
	case o.LeafNodes.Authorization != nil: // a later block under the alias may have replaced this one
		o.LeafNodes.Authorization.LoginRequired = true
		report.Warnf(block.Pos, "no leaf node can log in: %q has no users, and its include is empty", block.Key)
	}
}

func warnOfPasswordAlone(block option.Field, report *option.Report) {
	password := fieldNamed(block.Value, "password", "pass")
	isCredential := password != nil && password.Value.Text != "" && !password.Referenced
	if isCredential && !isSet(block.Value, "user", "username") {
		report.Warnf(password.Pos, "%q has no user, so it protects nothing", password.Key)
	}
}

func (o *Options) requiresLogin() bool { return o.LoginRequired || o.hasClientCredentials() }

func (o *Options) hasClientCredentials() bool {
	a := cmp.Or(o.Authorization, new(Authorization))
	inBlock := a.User != "" || a.Token != "" || len(a.Users) > 0 || a.Callout != nil
	hasOperator := len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0
	return inBlock || hasOperator || len(o.Auth) > 0 || o.accountsHaveUsers()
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
