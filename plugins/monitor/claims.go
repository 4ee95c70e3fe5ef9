package monitor

import (
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/jwtread"
)

// Described is the state of an account's document.
type Described struct {
	Document   string    // the JWT; empty if unavailable
	Updated    time.Time // when it was applied
	Expired    bool
	Incomplete bool // an account that it imports from is missing
}

// ClaimsIssue is a validation issue of an account's JWT.
type ClaimsIssue struct {
	Description string `json:"description"`
	Blocking    bool   `json:"blocking"`
	TimeCheck   bool   `json:"time_check"`
}

// lastEncodableSecond is the end of the year 9999, in Unix time. JSON has no form for later times.
const lastEncodableSecond = 253402300799

// encodableTime returns the time that JSON can express which is nearest to a Unix time.
func encodableTime(seconds int64) time.Time {
	return time.Unix(min(max(seconds, 0), lastEncodableSecond), 0).UTC()
}

// describe adds the fields from the account's document. Its claims include the JetStream limits and the account for
// cluster traffic.
func (i *AccountInfo) describe(d *Described) {
	i.UpdateTime = d.Updated.UTC()
	i.Expired = d.Expired
	i.Complete = !d.Incomplete
	claims, err := jwtread.Account(d.Document, nil)
	if err != nil || slices.Contains(claims.Exports, nil) { // Validate may panic on a null export
		return
	}
	i.JWT = d.Document
	i.IssuerKey = claims.Issuer
	i.Claims = claims
	found := jwt.CreateValidationResults()
	claims.Validate(found)
	for _, issue := range found.Issues {
		i.Validation = append(i.Validation, ClaimsIssue{issue.Description, issue.Blocking, issue.TimeCheck})
	}
	if len(claims.Revocations) > 0 {
		i.RevokedUsers = make(map[string]time.Time, len(claims.Revocations))
		for user, at := range claims.Revocations {
			i.RevokedUsers[user] = encodableTime(at)
		}
	}
}
