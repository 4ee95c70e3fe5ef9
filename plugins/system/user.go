package system

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// userInfoSubject is the subject of user info requests. The wildcard is the account.
const userInfoSubject = "$SYS.REQ.USER.*.INFO"

// userDocument is the response to a user info request: the client's identity and permissions.
type userDocument struct {
	User        string               `json:"user"`
	Account     string               `json:"account"`
	AccountName string               `json:"account_name,omitempty"`
	UserName    string               `json:"user_name,omitempty"`
	Permissions *permissionsDocument `json:"permissions,omitempty"`
	Expires     time.Duration        `json:"expires,omitempty"` // ns, truncated to whole seconds
}

type permissionsDocument struct {
	Publish   subjectsDocument   `json:"publish"`
	Subscribe subjectsDocument   `json:"subscribe"`
	Responses *responsesDocument `json:"responses,omitempty"`
}

type subjectsDocument struct {
	Allow     []string `json:"allow,omitempty"`
	Deny      []string `json:"deny,omitempty"`
	Authorize []string `json:"authorize,omitempty"`
}

func subjectsOf(s auth.Subjects) subjectsDocument {
	return subjectsDocument{Allow: s.Allow, Deny: s.Deny, Authorize: s.Authorize}
}

type responsesDocument struct {
	Max int           `json:"max"`
	TTL time.Duration `json:"ttl"` // ns
}

func permissionsOf(p *auth.Permissions) *permissionsDocument {
	if p == nil {
		return nil
	}
	d := &permissionsDocument{Publish: subjectsOf(p.Publish), Subscribe: subjectsOf(p.Subscribe)}
	if r := p.Responses; r != nil {
		d.Responses = &responsesDocument{r.Max, r.Expires}
	}
	return d
}

// requester is the Nats-Request-Info header, which the broker adds to a request that crosses an import.
type requester struct {
	Account string `json:"acc"`
	Service string `json:"svc"` // the account that forwarded the request, if any
	ID      uint64 `json:"id"`
	Server  string `json:"server"`
}

// requesterOf parses a request's Nats-Request-Info header.
func requesterOf(r *request) (*requester, error) {
	var from requester
	if err := json.Unmarshal([]byte(r.field("Nats-Request-Info")), &from); err != nil {
		return nil, &apiError{badRequest, err.Error()}
	}
	return &from, nil
}

// answerUserInfo responds only to clients of this server. It describes the requester, whatever account the subject
// names, and names the user only if the import shares that.
func (s *System) answerUserInfo(r *request) {
	if r.reply == "" {
		return
	}
	from, err := requesterOf(r)
	if err != nil {
		s.respond(r, nil, err)
		return
	}
	shared := from.ID != 0
	c, found := s.Broker.Client(cmp.Or(from.ID, r.connection))
	if !found || from.Server != "" && from.Server != s.Broker.Name() { // client IDs repeat across servers
		return
	}
	grant, ok := c.Grant()
	if !ok || grant.Account != from.Account {
		return
	}
	d := &userDocument{
		User: grant.User, Account: grant.Account, AccountName: grant.Label, UserName: grant.Name,
		Permissions: permissionsOf(grant.Permissions),
	}
	if !grant.Expires.IsZero() {
		d.Expires = grant.Expires.Sub(s.Clock.Now()).Truncate(time.Second)
	}
	if !shared {
		d.User = ""
		d.UserName = ""
	}
	if !shared && from.Service != "" { // the response passes through that account
		d = &userDocument{Account: grant.Account}
	}
	s.respond(r, d, nil)
}
