package host

import (
	"cmp"
	"slices"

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
	unused   bool // it has no users, so a chain may have the driver or not
}

func (t settingsBuilder) usersRequirement(driver, what string, users []*option.Value) requirement {
	settings := t.block(t.field("users", t.list(users)))
	return requirement{driver: driver, what: what, pos: t.pos, settings: settings, unused: len(users) == 0}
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
	var keyed []*option.Value
	listed := 0
	for account, user := range o.AccountUsers() {
		listed++
		if user.NKey != "" {
			keyed = append(keyed, settingsBuilder{user.Pos}.user(account, user))
		}
	}
	if keyed != nil || o.LoginRequired {
		t := settingsBuilder{usersPos(o)}
		r := t.usersRequirement(nkeyDriver, "users with an nkey", keyed)
		r.settings.Fields = append(r.settings.Fields, t.algorithms(o)...)
		all = append(all, r)
	}
	a := cmp.Or(o.Authorization, new(config.Authorization))
	hasSingleUser := listed == 0 && (a.User != "" || a.Token != "")
	if !hasSingleUser {
		all = append(all, namedUserRequirements(o)...)
	} else {
		t := settingsBuilder{o.Pos("authorization")}
		if a.User != "" {
			user, password := t.field("user", t.text(a.User)), t.field("password", t.text(a.Password))
			single := t.block(t.singleUser(a, user, password)...)
			add(userpassDriver, "password logins", t.pos, t.block(t.field("users", t.list([]*option.Value{single}))))
		}
		if a.Token != "" {
			add(tokenDriver, "token logins", t.pos, t.block(t.singleUser(a, t.field("token", t.text(a.Token)))...))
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

// implicitChain returns the requirements that make the chain of a configuration without an explicit one.
func implicitChain(all []requirement) []requirement {
	used := slices.DeleteFunc(slices.Clone(all), func(n requirement) bool { return n.unused })
	if len(used) == 0 && len(all) > 0 {
		return all[len(all)-1:] // an empty chain admits everybody, and a driver without users nobody
	}
	return used
}
