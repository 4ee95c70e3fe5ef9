package host

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// The drivers that serve the standard authorization and accounts blocks, and operator mode.
const (
	calloutDriver  = "callout"
	jwtDriver      = "jwt"
	nkeyDriver     = "nkey"
	tlsmapDriver   = "tlsmap"
	userpassDriver = "userpass"
	tokenDriver    = "token"
)

// requirement is a driver that the standard blocks need for one kind of user, with those users as its settings.
type requirement struct {
	driver   string
	what     string // "users with an nkey", for messages
	pos      option.Position
	settings *option.Value
	grant    grant
}

// requirements returns the drivers that the standard blocks need, in the order in which they must be tried: JWT, nkey,
// certificate, user name, token. Auth callout reviews their verdicts, so it comes last.
func requirements(o *config.Options) []requirement {
	var all []requirement
	add := func(driver, what string, pos option.Position, settings *option.Value) {
		all = append(all, requirement{driver: driver, what: what, pos: pos, settings: settings})
	}
	if pos, settings := operatorSettings(o); settings != nil {
		add(jwtDriver, "users with a JWT", pos, settings)
		all[0].grant = grant{subject: CalloutSubject} // for callout services that account JWTs configure
	}
	t := settingsBuilder{usersPos(o)}
	var named, keyed []*option.Value
	for account, user := range o.AccountUsers() {
		entry := settingsBuilder{user.Pos}.user(account, user)
		if user.NKey != "" {
			keyed = append(keyed, entry)
		} else {
			named = append(named, entry)
		}
	}
	if keyed != nil {
		add(nkeyDriver, "users with an nkey", t.pos, t.block(t.field("users", t.list(keyed))))
	}
	if named != nil {
		users := t.field("users", t.list(named))
		if mapsCertificates(o) {
			add(tlsmapDriver, "users selected by certificate", t.pos, t.block(users))
			users := append([]option.Field{users}, t.field("require_password", t.boolean(true)))
			add(userpassDriver, "users with a password", t.pos, t.block(users...))
		} else {
			add(userpassDriver, "users with a password", t.pos, t.block(users))
		}
	}
	if a := o.Authorization; a != nil && named == nil && keyed == nil {
		t := settingsBuilder{o.Pos("authorization")}
		if a.User != "" {
			user, password := t.field("user", t.text(a.User)), t.field("password", t.text(a.Password))
			single := t.block(t.singleUser(a, user, password)...)
			add(userpassDriver, "the user", t.pos, t.block(t.field("users", t.list([]*option.Value{single}))))
		}
		if a.Token != "" {
			add(tokenDriver, "the token", t.pos, t.block(t.singleUser(a, t.field("token", t.text(a.Token)))...))
		}
	}
	if c := calloutRequirement(o); c != nil {
		all = append(all, *c)
	}
	return all
}

// singleUser completes the entry of the single user or token. Default permissions apply only to users in lists, so it
// adds an empty permissions block to suppress them.
func (t settingsBuilder) singleUser(a *config.Authorization, credential ...option.Field) []option.Field {
	return append(credential,
		t.field("account", t.text(config.DefaultAccount)),
		t.field("permissions", t.block()),
		t.field("proxy_required", t.boolean(a.ProxyRequired)))
}

// usersPos returns the position of the block that defines the users.
func usersPos(o *config.Options) option.Position {
	if o.Authorization != nil && len(o.Authorization.Users) > 0 {
		return o.Pos("authorization")
	}
	return o.Pos("accounts")
}

// mapsCertificates reports whether a listener takes users from certificates.
func mapsCertificates(o *config.Options) bool {
	maps := func(t *config.TLS) bool { return t != nil && t.VerifyAndMap }
	return maps(o.Client.TLS) ||
		o.WebSocket != nil && maps(o.WebSocket.TLS) ||
		o.MQTT != nil && maps(o.MQTT.TLS)
}
