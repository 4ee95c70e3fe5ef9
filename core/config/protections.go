package config

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/sdk/option"
)

// This file has the protections that a configuration names and lacks. They are kept apart from the errors of a file,
// for two reasons: flags may still add a login, and a command that only reads the file may lack its secrets.

// gaps holds what reading a file and its flags has found. Only the errors of its reports count.
type gaps struct {
	always option.Report
	// ifOpen counts only if clients need no login.
	ifOpen option.Report
	// ifUnverified counts only if clients need neither a login nor a certificate.
	ifUnverified option.Report
	// hasFormerLogin is set if LoginRequired comes from the configuration before a reload.
	hasFormerLogin bool
}

// Unprotected returns the settings that would leave a server with less protection than they ask for, each with its
// remedy. A server refuses them. Internal use: package configured adds those that follow from the finished options.
func (o *Options) Unprotected() []option.Complaint {
	switch {
	case !o.AdmitsAnyone():
		return slices.Clip(o.gaps.always.Errors)
	case o.verifiesAllClients():
		return slices.Concat(o.gaps.always.Errors, o.gaps.ifOpen.Errors)
	}
	return slices.Concat(o.gaps.always.Errors, o.gaps.ifOpen.Errors, o.gaps.ifUnverified.Errors)
}

// verifiesAllClients reports whether each port that takes the login of clients asks for a certificate.
func (o *Options) verifiesAllClients() bool {
	ports := []*TLS{o.Client.TLS}
	if o.MQTT != nil && o.MQTT.Port != 0 {
		ports = append(ports, o.MQTT.TLS)
	}
	if o.WebSocket != nil && o.WebSocket.Port != 0 {
		ports = append(ports, o.WebSocket.TLS)
	}
	if o.LeafNodes != nil && o.LeafNodes.Port != 0 {
		ports = append(ports, o.LeafNodes.TLS)
	}
	admitsStrangers := func(t *TLS) bool { return t == nil || !t.Verify }
	return !o.Client.AllowNonTLS && !slices.ContainsFunc(ports, admitsStrangers)
}

// AdmitsAnyone reports whether clients need no login. Users of the system account alone leave the default account
// open, and the server then generates a no_auth_user. One that the file names counts as a login.
func (o *Options) AdmitsAnyone() bool {
	switch {
	case o.System.NoAuthUser != "":
		return o.Pos("no_auth_user").IsZero()
	case !o.requiresLogin():
		return true
	}
	hasOtherLogin := o.LoginRequired || o.Authorization != nil || len(o.Auth) > 0 || o.hasOperator()
	return !hasOtherLogin && o.hasOnlySystemAccount()
}

// KeepLoginRequired keeps a server closed if a reload from the active options removes its last login.
// Internal use: only the server needs it.
func (o *Options) KeepLoginRequired(active *Options) {
	if active.LeafNodes.hasOwnLogin() && o.LeafNodes != nil && !o.LeafNodes.hasOwnLogin() && o.AdmitsAnyone() {
		// Leaf nodes would get the login of clients, which is none. With a block, the reload is refused like any other
		// change of their users.
		o.LeafNodes.Authorization = cmp.Or(o.LeafNodes.Authorization, new(LeafAuthorization))
		o.LeafNodes.Authorization.LoginRequired = true
	}
	if active.AdmitsAnyone() || !o.AdmitsAnyone() || o.System.NoAuthUser != "" {
		return
	}
	o.LoginRequired = true
	o.gaps.hasFormerLogin = true
	o.EmptyValues = append(o.EmptyValues, option.Complaint{Text: "a reload has removed the last login for clients, " +
		"so none can use the default account: add a user, or restart the server to admit everyone"})
}

// hasOwnLogin reports whether leaf nodes do not log in like clients. l may be nil.
func (l *LeafNodes) hasOwnLogin() bool {
	if l == nil || l.Authorization == nil {
		return false
	}
	a := l.Authorization
	return a.User != "" || a.NKey != "" || len(a.Users) > 0 || a.LoginRequired
}

func (o *Options) requiresLogin() bool { return o.LoginRequired || o.hasClientCredentials() }

func (o *Options) hasClientCredentials() bool {
	a := cmp.Or(o.Authorization, new(Authorization))
	inBlock := a.User != "" || a.Token != "" || len(a.Users) > 0 || a.Callout != nil
	return inBlock || o.hasOperator() || len(o.Auth) > 0 || o.accountsHaveUsers()
}

func (o *Options) hasOperator() bool {
	return len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0
}

func (o *Options) hasOnlySystemAccount() bool {
	return len(o.Accounts) == 1 && o.Accounts[0].Name == cmp.Or(o.System.Account, SystemAccount)
}
