package host

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/sdk/option"
)

// namedUserRequirements returns the drivers for the listed users that have a name and no nkey.
//
// Where a port maps certificates, a user without a password has no other credential. It is withheld from userpass,
// which would admit it by its name alone on the other listeners. An empty password asks for that, if the user cannot
// use a port that maps certificates.
func namedUserRequirements(o *config.Options) []requirement {
	mapped := configured.MappedConnectionTypes(o)
	var all, byName []*option.Value
	requirePassword := false
	for account, user := range o.AccountUsers() {
		if user.NKey != "" {
			continue
		}
		entry := settingsBuilder{user.Pos}.user(account, user)
		all = append(all, entry)
		canBeSelected := user.Password == "" && slices.ContainsFunc(mapped, user.AllowsType)
		needsCertificate := canBeSelected || mapped != nil && user.OmitsPassword()
		switch {
		case !needsCertificate:
			byName = append(byName, entry)
		case configured.IsNoAuthUser(o, user.Name): // userpass admits it as the default user, and nowhere by name
			byName = append(byName, entry)
			requirePassword = true
		}
	}
	if all == nil && !o.LoginRequired {
		return nil
	}
	t := settingsBuilder{usersPos(o)}
	userpass := t.usersRequirement(userpassDriver, "users with a password", byName)
	if requirePassword {
		userpass.settings.Fields = append(userpass.settings.Fields, t.field("require_password", t.boolean(true)))
	}
	if mapped == nil {
		return []requirement{userpass}
	}
	return []requirement{t.usersRequirement(tlsmapDriver, "users selected by certificate", all), userpass}
}
