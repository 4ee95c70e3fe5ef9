package auth

import "time"

// Identity is who a connection turned out to be.
type Identity struct {
	// User is the name shown in logs and monitoring.
	User string
	// Name is what people call the user, by the user's document; empty when it says
	// nothing of that.
	Name string
	// Renamed is set when User is the name whatever the client called itself.
	Renamed bool
	// Account the connection is bound to; empty means the default account.
	Account string
	// Permissions is nil for "the account's default permissions, or none".
	Permissions *Permissions
	Limits      Limits
	// Expires is when the connection is to be closed; zero means never.
	Expires time.Time
	Tags    []string
	// Issuer is the key that signed the credentials, empty for others than documents.
	Issuer string
	// Bearer is set when whoever has the document that it showed is let in.
	Bearer bool
	// Delegated is set when a service said who the connection is: a document that it
	// showed is not the user's, and is shown to nobody.
	Delegated bool
	// Key identifies the credential (user name, public key, ...) stably across
	// reloads, for revocation and re-check. Never a secret.
	Key string
	// Proof names the configured secret that the credentials turned out to be right
	// for, so that a check that takes long need not be made again while the secret
	// stays the same (see Attempt.Before). Never a secret; empty when there is nothing
	// to spare.
	Proof string
	// Generation is filled in by the host: which generation of which driver
	// issued the identity.
	Generation uint64
	Driver     string
}

// Limits of one identity. Zero means "no limit of its own", a negative value that
// nothing is let through; the account's and the server's limits apply as well, and
// the smallest wins. An identity with an Issuer is not let in if it may have no subscription.
type Limits struct {
	MaxPayload       int64 // bytes of header and body
	MaxSubscriptions int64
}
