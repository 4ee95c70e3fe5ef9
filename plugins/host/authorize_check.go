package host

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// checkAuthorizeLists reports each configured list authorize that no link can answer.
func (p *planner) checkAuthorizeLists(o *config.Options) {
	if len(p.report.Errors) > 0 { // a link that could not be loaded may be the one
		return
	}
	check := func(pos option.Position, account string, permissions *auth.Permissions) {
		if permissions != nil && len(permissions.Publish.Authorize)+len(permissions.Subscribe.Authorize) > 0 {
			p.requireAuthorizer(pos, account)
			p.refusePlaceholders(pos, permissions)
		}
	}
	check(o.Pos("authorization"), config.DefaultAccount, o.DefaultPermissions())
	for _, a := range o.Accounts {
		check(o.Pos("accounts"), a.Name, a.DefaultPermissions)
	}
	for _, t := range o.AccountTemplates {
		check(t.Pos, t.Match, t.Example.DefaultPermissions)
	}
	for _, u := range o.AccountUsers() {
		if u.Permissions != nil {
			p.refusePlaceholders(u.Pos, u.Permissions)
		}
	}
	for _, l := range p.plan.links {
		if l.origin == "" || l.servesUsers { // the keys of another plugin's settings can mean anything
			p.checkTerms(l.raw)
		}
	}
}

// loginSettings has the setting without which a compiled-in driver decides no login.
var loginSettings = map[string]string{"http": "url", "sql": "query"}

// onlyAuthorizes reports whether the link is known to decide subjects, and no login.
func (l *planned) onlyAuthorizes() bool {
	if !l.authorizes() {
		return false
	}
	if setting, found := loginSettings[l.description.Name]; found && l.origin == "" {
		return !l.settings.Has(setting)
	}
	return len(l.description.Reads) == 0 && l.description.Capabilities&auth.Reviews == 0
}

// refuseLoginOptions reports the options that would have no effect on a link that only authorizes. With users, the link
// would seem to be asked about those users alone, while its yes counts for all.
func (p *planner) refuseLoginOptions(l *planned, written *option.Settings) {
	if len(l.users) > 0 {
		p.report.Errorf(written.PosOf("users"), `"users" applies to logins, and the entry %q only authorizes: `+
			`check the user in the authorizer, or limit the entry with "accounts"`, l.name)
	}
	if l.cache > 0 {
		p.report.Errorf(written.PosOf("cache"), `"cache" applies to logins, and the entry %q only authorizes: `+
			"remove it, since each connection remembers its answers", l.name)
	}
}

// refusePlaceholders reports those in the lists authorize of the standard blocks, where nothing would replace them.
func (p *planner) refusePlaceholders(pos option.Position, permissions *auth.Permissions) {
	for _, entry := range slices.Concat(permissions.Publish.Authorize, permissions.Subscribe.Authorize) {
		if strings.Contains(entry, "{{user()}}") || strings.Contains(entry, "{{client_id()}}") {
			p.report.Errorf(pos, "the placeholder in authorize %q is not replaced here: "+
				"write * for that token, and check the name in the authorizer", entry)
		}
	}
}

// checkTerms checks the users and rules in a driver's settings.
func (p *planner) checkTerms(v *option.Value) {
	if hasAuthorizeList(fieldOf(v, "permissions", "permission", "authorization")) {
		p.requireAuthorizer(v.Pos, accountOrDefault(fieldOf(v, "account").Text))
	}
	for _, field := range v.Fields {
		for _, item := range field.Value.List {
			p.checkTerms(item)
		}
	}
}

func hasAuthorizeList(permissions *option.Value) bool {
	return slices.ContainsFunc(permissions.Fields, func(direction option.Field) bool {
		list := fieldOf(direction.Value, "authorize")
		return list.Text != "" || len(list.List) > 0
	})
}

// fieldOf returns the value that a block has under one of some keys, or an empty value.
func fieldOf(block *option.Value, keys ...string) *option.Value {
	none := new(option.Value)
	for _, field := range cmp.Or(block, none).Fields {
		if slices.Contains(keys, strings.ToLower(field.Key)) {
			return field.Value
		}
	}
	return none
}

// requireAuthorizer reports an account in which no link authorizes. It may be a template's pattern, or the account of a
// rule with a placeholder.
func (p *planner) requireAuthorizer(pos option.Position, account string) {
	if before, rest, found := strings.Cut(account, "{{"); found {
		_, after, _ := strings.Cut(rest, "}}")
		account = before + "*" + after
	}
	remedy := "add a script that exports authorize, an http entry with authorize_url, " +
		"or a sql entry with authorize_query"
	for _, l := range p.plan.links {
		if !l.authorizes() {
			continue
		}
		isListed := slices.ContainsFunc(l.scope.only, func(name string) bool { return matchGlob(account, name) })
		if isListed || l.scope.allows(strings.ReplaceAll(account, "*", "x")) {
			return
		}
		remedy = fmt.Sprintf("add it to the accounts of the entry %q", l.name)
	}
	p.report.Errorf(pos, `no entry of "auth" can decide the list authorize in account %q: %s`, account, remedy)
}
