package observe

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/sdk/auth"
)

// TryLogin tries a login. The request has a password, so only the admin socket serves it.
var TryLogin = admin.Define[Login, LoginTrace](admin.AuthTest)

// Login is a login to try on the client port.
type Login struct {
	User     string     `json:"user,omitempty"`
	Password string     `json:"password,omitempty"`
	Token    string     `json:"token,omitempty"`
	Client   string     `json:"client,omitempty"`
	Address  netip.Addr `json:"address"`

	NKey string `json:"nkey,omitempty"`
	JWT  string `json:"jwt,omitempty"`
	// Signature is that of Nonce. The command chooses the nonce, so that no seed leaves it.
	Nonce     []byte `json:"nonce,omitempty"`
	Signature string `json:"signature,omitempty"`
	// Certificates are in DER, the leaf first.
	Certificates [][]byte `json:"certificates,omitempty"`

	// ClientID makes it the login of an MQTT client.
	ClientID string `json:"client_id,omitempty"`
	// Operations are tried after the login.
	Operations []Operation `json:"operations,omitempty"`
}

// Operation is a publish or a subscription.
type Operation struct {
	Action  auth.Action `json:"action"`
	Subject string      `json:"subject"`
	Queue   string      `json:"queue,omitempty"`
}

// String returns the operation for a terminal.
func (o Operation) String() string {
	return Text(strings.TrimSpace(fmt.Sprintf("%s %s %s", o.Action, o.Subject, o.Queue)))
}

// Decision is the result of an [Operation].
type Decision struct {
	Operation
	Allowed bool `json:"allowed"`
	// Answer says who has decided what, such as "allowed by the entry sql".
	Answer string `json:"answer"`
}

// LoginTrace is what each entry of the chain says about a login, and the result.
type LoginTrace struct {
	// Digest identifies the configuration.
	Digest  string       `json:"digest"`
	Entries []LoginEntry `json:"entries"`
	// Rights is nil if the login fails. Then Refusal says why, and Outage whether a client would try again.
	Rights  *Rights `json:"rights,omitempty"`
	Refusal string  `json:"refusal,omitempty"`
	Outage  bool    `json:"outage,omitempty"`
	// Warning says how a real connection would differ.
	Warning string `json:"warning,omitempty"`
	// Until 0.14. TriesKeys and TriesOperations are always set, since the commands of 0.12 fail without them.
	TriesKeys       bool `json:"tries_keys,omitempty"`
	TriesOperations bool `json:"tries_operations,omitempty"`

	Decisions []Decision `json:"decisions,omitempty"`
}

// LoginEntry is the answer of one entry of the chain.
type LoginEntry struct {
	Name string `json:"name"`
	// Outcome is that of a verdict, "error" or "not asked".
	Outcome string `json:"outcome"`
	Detail  string `json:"detail,omitempty"`
}

// Rights are what a connection gets, including the defaults of its account.
type Rights struct {
	User        string           `json:"user"`
	Account     string           `json:"account"`
	Permissions auth.Permissions `json:"permissions"`
	Expires     time.Time        `json:"expires,omitzero"`
}

// Print prints the entries, and the rights if there are any.
func (t *LoginTrace) Print(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ENTRY\tANSWER")
	for _, e := range t.Entries {
		answer := e.Outcome
		if e.Detail != "" {
			answer += ": " + Text(e.Detail)
		}
		fmt.Fprintf(table, "%s\t%s\n", Text(e.Name), answer)
	}
	if r := t.Rights; r != nil {
		fmt.Fprintf(table, "\nuser\t%s\naccount\t%s\n", Text(r.User), Text(r.Account))
		fmt.Fprintf(table, "publish\t%s\n", describeSubjects(r.Permissions.Publish))
		fmt.Fprintf(table, "subscribe\t%s\n", describeSubjects(r.Permissions.Subscribe))
		if len(r.Permissions.Rights) > 0 {
			fmt.Fprintln(table, "inboxes\tits own")
		}
		for _, right := range r.Permissions.Rights {
			fmt.Fprintf(table, "%s\t%s: %s\n", Text(string(right.Kind)), Text(right.Name), Text(string(right.Access)))
		}
		if responses := r.Permissions.Responses; responses != nil {
			fmt.Fprintf(table, "allow_responses\tmax %d, expires %v\n", responses.Max, responses.Expires)
		}
		if !r.Expires.IsZero() {
			fmt.Fprintf(table, "expires\t%s\n", r.Expires.UTC().Format(time.RFC3339))
		}
	}
	if len(t.Decisions) > 0 {
		fmt.Fprintln(table, "\nOPERATION\tANSWER")
	}
	for _, d := range t.Decisions {
		fmt.Fprintf(table, "%s\t%s\n", d.Operation, Text(d.Answer))
	}
	return table.Flush()
}

func describeSubjects(s auth.Subjects) string {
	entries := slices.Clone(s.Allow)
	for i, entry := range entries {
		if slices.Contains(s.TopicWildcards, entry) {
			entries[i] += " (unless it begins with $)"
		}
	}
	for _, entry := range s.Authorize {
		entries = append(entries, entry+" (if authorized)")
	}
	allowed := Text(strings.Join(entries, ", "))
	switch {
	case s.Allow == nil:
		allowed = "all subjects"
	case len(entries) == 0:
		return "no subjects"
	}
	if len(s.Deny) == 0 {
		return allowed
	}
	return allowed + " except " + Text(strings.Join(s.Deny, ", "))
}
