package configured

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// usersWithoutCredentials finds the users that seem to need a certificate, but can use no port that asks for theirs.
func usersWithoutCredentials(o *config.Options) (found []Weakness) {
	mapped := MappedConnectionTypes(o)
	if len(mapped) == 0 {
		return nil
	}
	byName := "To admit it by its name alone, add " + syntaxOf(o).Format(snippet.Set("password", "")) + "."
	for _, user := range o.AccountUsers() {
		if !user.OmitsPassword() || slices.ContainsFunc(mapped, user.AllowsType) || IsNoAuthUser(o, user.Name) {
			continue
		}
		found = append(found, Weakness{
			Pos: user.Pos, Name: fmt.Sprintf("user %q", user.Name),
			Summary: "cannot log in: it has no password, and its allowed_connection_types exclude every port with " +
				"verify_and_map",
			Advice: "Give it a password, or set verify_and_map on its port. " + byName,
		})
	}
	a := o.Authorization
	if a != nil && a.User != "" && a.Password == "" && a.Written != nil && !a.Written.Has("password") {
		list := syntaxOf(o).Format(snippet.Set("users", snippet.Elided{}))
		found = append(found, Weakness{
			Pos: o.Pos("authorization"), Name: fmt.Sprintf("user %q", a.User), IsRefused: true,
			Summary: "would log in by its name alone, because verify_and_map selects only the users of a list",
			Advice:  "Make it an entry of " + list + ", or give it a password. " + byName,
		})
	}
	return found
}

// ignoredPermissions finds permissions beside a single user or token. They apply only to the users of a list.
func ignoredPermissions(o *config.Options) []Weakness {
	a := o.Authorization
	hasOtherUsers := len(o.Auth) > 0 || a != nil && a.Callout != nil
	if a == nil || a.DefaultPermissions == nil || a.User == "" && a.Token == "" || hasOtherUsers {
		return nil
	}
	list := syntaxOf(o).Format(snippet.Set("users", snippet.Elided{}))
	return []Weakness{{
		Pos: o.Pos("authorization"), Name: "authorization", IsRefused: true,
		Summary: "has permissions that would not apply, because it has a single user or token",
		Advice: "Write that login as a user with a password in " + list + ". To permit every subject, remove the " +
			"permissions.",
	}}
}

// strandedDefaults finds default permissions that can apply to no one, while a user in an account has none.
func strandedDefaults(o *config.Options) []Weakness {
	if o.DefaultPermissions() == nil || mayUseDefaultAccount(o) {
		return nil
	}
	for account, user := range o.AccountUsers() {
		if account == SystemAccount(o) || user.Permissions != nil || defaultPermissionsOf(o, account) != nil {
			continue
		}
		return []Weakness{{
			Pos: o.Pos("authorization"), Name: "authorization", IsRefused: true,
			Summary: fmt.Sprintf("has default permissions that would not apply to the users of account %q", account),
			Advice: fmt.Sprintf("Move them to accounts.%s.default_permissions. To permit every subject, remove them.",
				account),
		}}
	}
	return nil
}

// mayUseDefaultAccount reports whether a client can get into the default account.
func mayUseDefaultAccount(o *config.Options) bool {
	a := cmp.Or(o.Authorization, new(config.Authorization))
	hasUsers := a.User != "" || a.Token != "" || len(a.Users) > 0 || a.Callout != nil
	return hasUsers || o.AdmitsAnyone() || len(o.Auth) > 0 || OperatorMode(o)
}

// replacedDefaults finds the users whose permissions restrict nothing, and so only lift their account's defaults.
func replacedDefaults(o *config.Options) (found []Weakness) {
	check := func(account string, pos option.Position, own *auth.Permissions) {
		if own == nil || !reflect.ValueOf(*own).IsZero() || defaultPermissionsOf(o, account) == nil {
			return
		}
		all := snippet.Block("permissions", snippet.Set("publish", ">"), snippet.Set("subscribe", ">"))
		found = append(found, Weakness{
			Pos: pos, Name: "permissions", IsRefused: true,
			Summary: fmt.Sprintf("of this user replace the defaults of account %q, and permit every subject", account),
			Advice: "To keep the defaults, remove them. If that is meant, write " +
				snippet.For(pos.File).Format(all) + ".",
		})
	}
	for account, user := range o.AccountUsers() {
		check(account, user.Pos, user.Permissions)
	}
	permissions := option.NewTable(driverPermissions).IgnoreUnknown()
	for _, entry := range o.Auth {
		if entry.Driver == "" || entry.Config == nil { // a plugin's settings can mean anything
			continue
		}
		users := []*option.Value{entry.Config}
		if list := member(entry.Config, "users"); list != nil {
			users = list.List
		}
		for _, user := range users {
			account := config.DefaultAccount
			if name := member(user, "account"); name != nil {
				account = name.Text
			}
			unused := new(option.Report) // the driver reports the errors
			settings := permissions.Read(option.NewNode("", user.Pos, user, unused))
			check(account, user.Pos, driverPermissions.Get(settings))
		}
	}
	return found
}

var driverPermissions = auth.PermissionsOption("permissions")

// defaultPermissionsOf returns those of a configured account or of its template, or nil.
func defaultPermissionsOf(o *config.Options, account string) *auth.Permissions {
	if a := o.Account(account); a != nil {
		return a.DefaultPermissions
	}
	if account == config.DefaultAccount {
		return o.DefaultPermissions()
	}
	if t := o.AccountTemplate(account); t != nil {
		return t.Example.DefaultPermissions
	}
	return nil
}

// syntaxOf returns the syntax of the main file.
func syntaxOf(o *config.Options) snippet.Syntax {
	if o.Written == nil {
		return snippet.NATS
	}
	return snippet.For(o.Written.Pos().File)
}
