package auth

// Outcome is the decision in a [Verdict].
type Outcome uint8

// The outcomes. NotMine passes the attempt to the next driver in the chain, and Reject ends the chain. An error from
// Authenticate also ends the chain and refuses the connection: it never means NotMine. The exception is that users
// whose passwords the broker holds itself may still be accepted when a plugin fails.
const (
	NotMine Outcome = iota
	Accept
	Reject
)

// Verdict is the result of [Authenticator.Authenticate].
type Verdict struct {
	Outcome Outcome
	// Identity is set exactly when Outcome is Accept.
	Identity *Identity
	// Reason says why an attempt was rejected: for logs and events, never sent
	// to the client.
	Reason Reason
	Detail string
	// Account, with Reject, names an account that is notified of the rejection, with Detail as the reason. If
	// Authenticate returns an error, Account is the only field used, and the notification has no reason.
	Account string
	// Missing, with Reject, names an account whose document is needed but not stored. A driver that declares
	// KeepsDocuments sets it. If the host can fetch the document from another server, it saves it and retries once.
	Missing string
	// Notice is text that a client receives after the usual error if it is rejected on connecting. Any client that can
	// reach the server can read it.
	Notice string
}

// Reason classifies a rejection. It becomes the close reason in monitoring.
type Reason uint8

// The reasons. All of them look the same to the client.
const (
	BadCredentials Reason = iota
	ConnectionTypeNotAllowed
	ProxyRequired
	ProxyNotTrusted
	SourceNotAllowed
	OutsideHours
	Expired
	Revoked
	UnknownCredentials
	// AccountExpired means that the account has expired or was deleted.
	AccountExpired
	// TermsChanged means that the credentials now grant something different, so the client must reconnect.
	TermsChanged
)

// String returns a description of the reason, for logs.
func (r Reason) String() string {
	if int(r) < len(reasons) {
		return reasons[r]
	}
	return "refused"
}

var reasons = [...]string{
	BadCredentials:           "bad credentials",
	ConnectionTypeNotAllowed: "connection type is not allowed",
	ProxyRequired:            "proxy connection required",
	ProxyNotTrusted:          "proxy is not trusted",
	SourceNotAllowed:         "source network is not allowed",
	OutsideHours:             "outside the allowed times",
	Expired:                  "credentials have expired",
	Revoked:                  "credentials are revoked",
	UnknownCredentials:       "unknown credentials",
	AccountExpired:           "account has expired",
	TermsChanged:             "terms have changed",
}

// String names the outcome.
func (o Outcome) String() string {
	switch o {
	case NotMine:
		return "not mine"
	case Accept:
		return "accept"
	case Reject:
		return "reject"
	}
	return "no outcome"
}
