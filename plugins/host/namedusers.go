package host

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// namedUserRequirements returns the drivers for the listed users that have a name and no nkey.
//
// A user without a password whom a certificate can select has no other credential. It is withheld from userpass, which
// would admit it by its name alone on the listeners that map no certificates.
func namedUserRequirements(o *config.Options) []requirement {
	mapped := mappedConnectionTypes(o)
	var all, byName []*option.Value
	requirePassword := false
	for account, user := range o.AccountUsers() {
		if user.NKey != "" {
			continue
		}
		entry := settingsBuilder{user.Pos}.user(account, user)
		all = append(all, entry)
		needsCertificate := user.Password == "" && slices.ContainsFunc(mapped, user.AllowsType)
		switch {
		case !needsCertificate:
			byName = append(byName, entry)
		case isNoAuthUser(o, user.Name): // userpass admits it where it is the default user, and nowhere by name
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

// mappedConnectionTypes returns the types of the connections on which a certificate can select a listed user.
func mappedConnectionTypes(o *config.Options) []auth.ConnectionType {
	maps := func(t *config.TLS) bool { return t != nil && t.VerifyAndMap }
	var types []auth.ConnectionType
	if maps(o.Client.TLS) {
		types = append(types, auth.Standard, auth.Module)
	}
	if o.WebSocket != nil && maps(o.WebSocket.TLS) {
		types = append(types, auth.WebSocket, auth.LeafnodeWS)
	}
	if o.MQTT != nil && maps(o.MQTT.TLS) {
		types = append(types, auth.MQTT, auth.MQTTWS)
	}
	if l := o.LeafNodes; l != nil && maps(l.TLS) && !hasOwnUsers(l.Authorization) {
		types = append(types, auth.Leafnode, auth.LeafnodeWS)
	}
	return types
}

func hasOwnUsers(a *config.LeafAuthorization) bool {
	return a != nil && (a.User != "" || a.NKey != "" || len(a.Users) > 0 || a.LoginRequired)
}

func isNoAuthUser(o *config.Options, name string) bool {
	return name == o.System.NoAuthUser ||
		o.WebSocket != nil && name == o.WebSocket.NoAuthUser ||
		o.MQTT != nil && name == o.MQTT.NoAuthUser
}
