package auth

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Terms are the settings of a user other than the credential: the account and permissions that it grants, and the
// restrictions on its use. Drivers that list their users in their settings share this type.
type Terms struct {
	Account      string
	Permissions  *Permissions
	Restrictions Restrictions
}

// Admit returns the verdict for an attempt whose credential is correct. If the restrictions allow the attempt at the
// time now, it accepts id with the account and permissions of t. Otherwise it rejects the attempt.
func (t *Terms) Admit(attempt *Attempt, now time.Time, id Identity) Verdict {
	expires, reason, ok := t.Restrictions.Check(attempt, now)
	if !ok {
		return Verdict{Outcome: Reject, Reason: reason, Detail: fmt.Sprintf("%q: %v", id.Key, reason)}
	}
	id.Account = t.Account
	id.Permissions = t.Permissions
	id.Expires = expires
	return Verdict{Outcome: Accept, Identity: &id}
}

// The options of Terms. They are also the handles that read the values, so all tables share them.
var (
	accountOption = option.Text("account").
			Doc("Account of the user; default: the global account.")
	permissionsOption = permissionsBlock("permissions", nil).Alias("permission", "authorization").
				Doc("Publish and subscribe permissions; default: the account's.")
	typesOption = ConnectionTypesOption("allowed_connection_types").Alias("connection_types", "clients").
			Doc("Allowed connection types; default: all.")
	sourcesOption  = SourcesOption()
	timesOption    = TimesOption()
	locationOption = LocationOption()
	proxyOption    = option.Switch("proxy_required").
			Doc("Accept only connections through a trusted proxy.")
)

// TermsRows returns the options of [Terms], for a driver to add to the table that describes a user.
func TermsRows() []option.Row {
	return []option.Row{
		accountOption, permissionsOption, typesOption, sourcesOption, timesOption, locationOption, proxyOption,
	}
}

// TermsOf reads the Terms from settings whose table includes TermsRows.
func TermsOf(s *option.Settings) Terms {
	return Terms{
		Account:     accountOption.Get(s),
		Permissions: permissionsOption.Get(s),
		Restrictions: Restrictions{
			ConnectionTypes: typesOption.Get(s),
			Sources:         sourcesOption.Get(s),
			Times:           timesOption.Get(s),
			Location:        locationOption.Get(s),
			ProxyRequired:   proxyOption.Get(s),
		},
	}
}
