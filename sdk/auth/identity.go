package auth

import "time"

// Identity is the authenticated user of a connection.
type Identity struct {
	// User is the name shown in logs and monitoring.
	User string
	// Name is the display name from the user's document, such as a user JWT. It is empty if there is none.
	Name string
	// Renamed is set if User overrides the name that the client sent.
	Renamed bool
	// Account is the account that the connection is bound to; empty means the default account.
	Account string
	// Permissions are the user's permissions. If nil, the account's default permissions apply, if it has any.
	Permissions *Permissions
	Limits      Limits
	// Expires is when the connection is to be closed; zero means never.
	Expires time.Time
	Tags    []string
	// Issuer is the key that signed the user's document. It is empty for other kinds of credentials.
	Issuer string
	// Bearer is set if the document is a bearer token: presenting it is enough to authenticate.
	Bearer bool
	// Delegated is set if a service, such as an auth callout, supplied the identity. A document that the client
	// presented then does not describe this user, and is never disclosed.
	Delegated bool
	// Key identifies the credential (user name, public key, ...) stably across
	// reloads, for revocation and re-check. Never a secret.
	Key string
	// Proof identifies the configured secret that the credentials matched. A driver can use it to skip a slow check,
	// such as bcrypt, while the secret is unchanged; see Attempt.Before. It is never a secret itself, and is empty if
	// there is no check to skip.
	Proof string
	// Generation and Driver identify the authenticator that issued the identity. The host sets them.
	Generation uint64
	Driver     string
	// KeepsDefaults is set by the host if the account's default permissions apply to a side that Permissions leave out.
	KeepsDefaults bool `json:"-"`
	// Lookups is the host's record of the keys that the login has read. It is opaque, and drivers leave it alone.
	Lookups any `json:"-"`
}

// Limits are the limits of one identity. Zero sets no limit, and a negative value allows none. The account's and the
// server's limits also apply, and the smallest wins. An identity with an Issuer is rejected if it is allowed no
// subscriptions.
type Limits struct {
	MaxPayload       int64 // bytes of header and body
	MaxSubscriptions int64
}
