package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/sdk/option"
)

// checkAccountTemplates holds the templates against each other, and against the rest of the configuration.
func checkAccountTemplates(o *Options, report *option.Report) {
	if len(o.AccountTemplates) == 0 {
		return
	}
	if len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0 {
		report.Errorf(o.Pos(accountTemplatesKey), "operator mode has its own accounts, and allows no templates")
	}
	for i, t := range o.AccountTemplates {
		for _, earlier := range o.AccountTemplates[:i] {
			if accountname.Overlap(earlier.Match, t.Match) {
				report.Errorf(t.Pos, "the patterns %q of template %q and %q of template %q overlap",
					earlier.Match, earlier.Name, t.Match, t.Name)
			}
		}
		if accountname.Matches(t.Match, o.System.Account) && o.System.Account != SystemAccount {
			report.Errorf(t.Pos, "the pattern %q of template %q matches the system account %q",
				t.Match, t.Name, o.System.Account)
		}
		if o.Account(t.Match) != nil {
			report.Errorf(t.Pos, "the pattern %q of template %q is also the name of an account", t.Match, t.Name)
		}
	}
	for _, entry := range o.Auth {
		checkAssignedAccounts(o, entry, report)
	}
}

// checkAssignedAccounts refuses the accounts of an entry of auth that it could never assign.
func checkAssignedAccounts(o *Options, entry *Authenticator, report *option.Report) {
	pos := entry.Written.PosOf("accounts")
	for _, name := range entry.Accounts {
		if o.Account(name) != nil || slices.Contains(o.AccountPatterns(), name) {
			continue
		}
		if strings.Contains(name, "*") {
			report.Errorf(pos, "accounts: no template has the pattern %q", name)
		} else if t := o.AccountTemplate(name); t != nil {
			report.Errorf(pos, "accounts: %q belongs to template %q; list its pattern %q, or configure the account",
				name, t.Name, t.Match)
		}
	}
}

// addNamedInstances appends the accounts of templates that the configuration depends on by name to the configured ones,
// so that they always exist.
func addNamedInstances(o *Options, report *option.Report) {
	for _, name := range o.namedAccounts() {
		t := o.AccountTemplate(name)
		if t == nil || o.Account(name) != nil {
			continue
		}
		a, err := t.Account(name)
		if err != nil {
			report.Errorf(t.Pos, "account %q: %v", name, err)
			continue
		}
		o.Accounts = append(o.Accounts, a)
	}
}

// namedAccounts returns the accounts of imports, leaf nodes and NATS Streaming, with repetitions.
func (o *Options) namedAccounts() (names []string) {
	addExporters := func(a *Account) {
		for _, i := range a.Imports {
			names = append(names, i.Account)
		}
	}
	for _, a := range o.Accounts {
		addExporters(a)
	}
	for _, t := range o.AccountTemplates {
		addExporters(&t.Example)
	}
	leafs := cmp.Or(o.LeafNodes, new(LeafNodes))
	for _, r := range leafs.Remotes {
		names = append(names, r.Account)
	}
	if a := leafs.Authorization; a != nil {
		names = append(names, a.Account)
		for _, u := range a.Users {
			names = append(names, u.Account)
		}
	}
	if o.Streaming != nil {
		names = append(names, o.Streaming.Account)
	}
	return names
}
