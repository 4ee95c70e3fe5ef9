package auth

// Outcome is the kind of answer an authenticator gives.
type Outcome uint8

// The outcomes. NotMine passes the attempt on to the next driver of the chain;
// Reject ends it. An error returned instead of a Verdict ends it too, as a
// refusal: an error never means NotMine. Only users whose passwords the broker
// has itself may get past a plugin that fails.
const (
	NotMine Outcome = iota
	Accept
	Reject
)

// Verdict is an authenticator's answer.
type Verdict struct {
	Outcome Outcome
	// Identity is set exactly when Outcome is Accept.
	Identity *Identity
	// Reason says why an attempt was rejected: for logs and events, never sent
	// to the client.
	Reason Reason
	Detail string
	// Account is set together with Reject when the refusal is the business of that
	// account: it is told of it, with Detail for a reason. Beside an error it is the only
	// member that counts, and the account is told without a reason.
	Account string
	// Missing is the account whose document decides and is not there. Set together
	// with Reject by a driver that keeps documents, for a host that may get it from
	// another server: it then saves the document and asks once more.
	Missing string
	// Notice is what a client that is rejected when it connects is told, behind the usual
	// error. Anybody can read it who can reach the server.
	Notice string
}

// Reason classifies a refusal; it becomes the close reason in monitoring.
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
	// AccountExpired: the account's time is over, or it was deleted.
	AccountExpired
	// TermsChanged: what the credentials were accepted for is something else now; the
	// connection is to log in again.
	TermsChanged
)

// String says in words why, for logs.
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
