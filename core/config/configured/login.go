package configured

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// ValidateListenerLogin checks the authorization block and no_auth_user of the named listener.
func ValidateListenerLogin(o *config.Options, listener string, a *config.FrontAuthorization, noAuthUser string) error {
	a = cmp.Or(a, new(config.FrontAuthorization))
	if noAuthUser != "" {
		withUser := *o
		withUser.System.NoAuthUser = noAuthUser
		if err := withUser.Validate(); err != nil {
			return err
		}
	}
	for range o.AccountUsers() {
		if a.User != "" {
			return fmt.Errorf("%s authentication username not compatible with presence of users/nkeys", listener)
		}
		if a.Token != "" {
			return fmt.Errorf("%s authentication token not compatible with presence of users/nkeys", listener)
		}
	}
	return nil
}

// ListenerLogin returns what the authorization block and no_auth_user of a listener override. The block's user and
// token do not apply in operator mode or with an auth callout, which decide for every listener.
func ListenerLogin(o *config.Options, a *config.FrontAuthorization, noAuthUser string) *session.Login {
	a = cmp.Or(a, new(config.FrontAuthorization))
	login := &session.Login{NoAuthUser: noAuthUser, Timeout: a.Timeout}
	for _, u := range o.AccountUsers() {
		login.NoAuthIsNKey = login.NoAuthIsNKey || u.NKey != "" && u.NKey == noAuthUser
	}
	if !hasOwnLogin(a) || OperatorMode(o) || o.Authorization != nil && o.Authorization.Callout != nil {
		return login
	}
	proxyRequired := o.Authorization != nil && o.Authorization.ProxyRequired
	login.Authenticate = func(attempt *auth.Attempt) auth.Verdict {
		id := &auth.Identity{Account: config.DefaultAccount, Permissions: new(auth.Permissions)}
		var right bool
		if a.Token != "" {
			right = PasswordMatches(a.Token, attempt.Token)
		} else {
			id.User, right = a.User, attempt.User == a.User && PasswordMatches(a.Password, attempt.Password)
		}
		switch {
		case !right:
			return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials}
		case proxyRequired && attempt.Proxy == "":
			return auth.Verdict{Outcome: auth.Reject, Reason: auth.ProxyRequired}
		}
		return auth.Verdict{Outcome: auth.Accept, Identity: id}
	}
	return login
}

// WebSocketPathLogin returns the login of /mqtt and /leafnode for when neither their own blocks nor the server ask for
// one: the user or token of the websocket block. It gives the permissions that those paths have without a login.
func WebSocketPathLogin(o *config.Options) *session.Login {
	login := ListenerLogin(o, o.WebSocket.Authorization, o.WebSocket.NoAuthUser)
	if authenticate := login.Authenticate; authenticate != nil {
		login.Authenticate = func(attempt *auth.Attempt) auth.Verdict {
			verdict := authenticate(attempt)
			if verdict.Identity != nil {
				verdict.Identity.Permissions = nil
			}
			return verdict
		}
	}
	return login
}

// PasswordMatches compares a password with a configured one, which may be a bcrypt hash.
func PasswordMatches(wanted, password string) bool {
	if _, err := bcrypt.Cost([]byte(wanted)); err == nil {
		return bcrypt.CompareHashAndPassword([]byte(wanted), []byte(password)) == nil
	}
	want, got := sha256.Sum256([]byte(wanted)), sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(want[:], got[:]) == 1
}

// MappedConnectionTypes returns the types of the connections on which a certificate can select a listed user.
func MappedConnectionTypes(o *config.Options) []auth.ConnectionType {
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

// IsNoAuthUser reports whether a user stands for the clients without credentials on some port.
func IsNoAuthUser(o *config.Options, name string) bool {
	return name == o.System.NoAuthUser ||
		o.WebSocket != nil && name == o.WebSocket.NoAuthUser ||
		o.MQTT != nil && name == o.MQTT.NoAuthUser
}
