package configured

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/auth"
)

// deployPrefix begins the subjects of the requests about deployed transforms.
const deployPrefix = "$SYS.REQ.PLUGIN."

// DoctorNotes returns the weaknesses, and what the log leaves out because it is often meant.
func DoctorNotes(o *config.Options) []Weakness {
	return slices.Concat(Weaknesses(o), CheckNotes(o), openTenants(o))
}

// CheckNotes returns what config check mentions beside the weaknesses.
func CheckNotes(o *config.Options) []Weakness {
	return append(openPeerPorts(o), unusedClientEvents(o)...)
}

// unusedClientEvents finds the events of a default account that no client can use.
func unusedClientEvents(o *config.Options) []Weakness {
	if len(o.ClientEvents) == 0 || mayUseDefaultAccount(o) {
		return nil
	}
	return []Weakness{{
		Pos: o.Pos("client_events"), Name: "client_events",
		Summary: "is at the top level, where it covers only the default account, but all users are in other accounts",
		Advice:  "Move it into the block of each account whose clients it should report.",
	}}
}

// openTenants finds the tenants in which every user may deploy, and so may remove the transforms that guard messages.
func openTenants(o *config.Options) (found []Weakness) {
	if o.Deployments == nil {
		return nil
	}
	pos := o.Pos("deployments")
	deny := snippet.Set("deny", deployPrefix+">")
	permissions := snippet.Block("permissions", snippet.Block("publish", deny), snippet.Block("subscribe", deny))
	for _, tenant := range o.Deployments.Accounts {
		users := permissionsOfUsers(o, tenant)
		if len(users) > 0 && !slices.ContainsFunc(users, forbidsChanges) {
			found = append(found, Weakness{
				Pos: pos, Name: fmt.Sprintf("account %q", tenant),
				Summary: "lets every user that it lists deploy and remove its transforms",
				Advice: "Keep one user for deploying, and give its other users " +
					snippet.For(pos.File).Format(permissions) + ".",
			})
		}
	}
	return found
}

// permissionsOfUsers returns the permissions of each user that the configuration gives an account. Nil ones permit
// everything. What other authenticators give their users is not known.
func permissionsOfUsers(o *config.Options, name string) (all []*auth.Permissions) {
	defaults := defaultPermissionsOf(o, name)
	hasUsers := false
	for home, user := range o.AccountUsers() {
		hasUsers = true
		if home == name {
			all = append(all, cmp.Or(user.Permissions, defaults))
		}
	}
	if name == config.DefaultAccount && !hasUsers && len(o.Auth) == 0 { // all clients share one login, or need none
		return []*auth.Permissions{defaults}
	}
	return all
}

// forbidsChanges reports whether permissions allow no request that changes a deployed transform.
func forbidsChanges(p *auth.Permissions) bool {
	compiled, err := account.Compile(p)
	if err != nil {
		return true // such a user cannot log in
	}
	allows := func(verb string) bool { return compiled.CanPublish([]byte(deployPrefix + verb)) }
	return !slices.ContainsFunc([]string{"DEPLOY", "ROLLBACK", "REMOVE"}, allows)
}
