package ldap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/sdk/auth"
)

// refusedBind lists the results of a bind that concern the user rather than the server. Directories report locked and
// disabled users with several of them.
var refusedBind = []uint16{
	ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication, ldap.LDAPResultNoSuchObject,
	ldap.LDAPResultInvalidDNSyntax, ldap.LDAPResultConstraintViolation, ldap.LDAPResultUnwillingToPerform,
	ldap.LDAPResultInsufficientAccessRights,
}

// lookup is the sequence of requests for one login. It is immutable.
type lookup struct {
	userDN                  string  // template; empty if userSearch is set
	userSearch, groupSearch *search // may be nil
	bindDN, bindPassword    string  // of the service account; empty for none
	userAttribute           string
	groupAttribute          string
	attributes              []string   // to read from the user's entry
	ruleGroups              [][]string // the condition of each rule
}

// result is an authenticated user, or the reason why there is none.
type result struct {
	entry  *ldap.Entry // nil unless the password is correct
	name   string      // as the directory spells it
	groups []*ldap.DN

	outcome auth.Outcome // NotMine or Reject, if entry is nil
	detail  string
}

func refusal(outcome auth.Outcome, format string, args ...any) result {
	return result{outcome: outcome, detail: fmt.Sprintf(format, args...)}
}

// run authenticates a user. An error means that the server could not decide.
func (l *lookup) run(conn *ldap.Conn, login, password string) (result, error) {
	authenticate := l.bindDirectly
	if l.userSearch != nil {
		authenticate = l.searchAndBind
	}
	r, err := authenticate(conn, login, password)
	if err != nil || r.entry == nil {
		return r, err
	}
	// The directory ignores case and extra spaces, so the login name does not identify the user in subjects.
	names := r.entry.GetEqualFoldAttributeValues(l.userAttribute)
	if len(names) > 1 {
		other := func(name string) bool { return !strings.EqualFold(name, login) }
		names = slices.DeleteFunc(slices.Clone(names), other)
	}
	if len(names) != 1 || names[0] == "" {
		return refusal(auth.Reject, "%q has no single value of the user_attribute %q", r.entry.DN, l.userAttribute), nil
	}
	r.name = names[0]
	r.groups, err = l.readGroups(conn, r)
	if err != nil {
		return r, err
	}
	other, err := l.nameWithEarlierRule(conn, r)
	if err != nil {
		return r, err
	}
	if other != "" {
		return refusal(auth.Reject, "%q logs in as %q, but an earlier rule applies to its name %q",
			r.entry.DN, r.name, other), nil
	}
	return r, l.confirmNoMembership(conn, r)
}

func (l *lookup) bindDirectly(conn *ldap.Conn, login, password string) (result, error) {
	dn := userDN(l.userDN, login)
	switch err := bindUser(conn, dn, password); {
	case errors.Is(err, errMustChange):
		return refusal(auth.Reject, "%q: %v", dn, err), nil
	case ldap.IsErrorAnyOf(err, refusedBind...):
		// An unknown user looks like a wrong password, and a later authenticator may know the name.
		return refusal(auth.NotMine, "%v", requestError("bind", err)), nil
	case err != nil:
		return result{}, requestError("bind", err)
	}
	entry, err := l.readEntry(conn, dn)
	if err != nil {
		return result{}, err
	}
	if l.bindDN != "" {
		if err := l.bindService(conn); err != nil {
			return result{}, err
		}
		serviceView, err := l.readEntry(conn, dn)
		if err != nil {
			return result{}, err
		}
		entry = complete(serviceView, entry)
	}
	if entry == nil {
		return refusal(auth.Reject, "the bind succeeded, but the entry %q cannot be read", dn), nil
	}
	return result{entry: entry}, nil
}

// readEntry returns what the bound identity may see of an entry, or nil.
func (l *lookup) readEntry(conn *ldap.Conn, dn string) (*ldap.Entry, error) {
	found, err := conn.Search(&ldap.SearchRequest{
		BaseDN: dn, Scope: ldap.ScopeBaseObject, Filter: "(objectClass=*)", Attributes: l.attributes,
	})
	switch {
	case ldap.IsErrorAnyOf(err, ldap.LDAPResultNoSuchObject, ldap.LDAPResultInsufficientAccessRights):
		return nil, nil
	case err != nil:
		return nil, requestError("reading the user's entry", err)
	case len(found.Entries) != 1:
		return nil, nil
	}
	return found.Entries[0], nil
}

// complete adds the values of the user's own view to an entry, since a directory silently omits what the reader may not
// see. Both may be nil.
func complete(entry, own *ldap.Entry) *ldap.Entry {
	if entry == nil || own == nil {
		return entry
	}
	values := make(map[string][]string)
	seen := make(map[[2]string]bool)
	for _, attribute := range slices.Concat(entry.Attributes, own.Attributes) {
		name := strings.ToLower(attribute.Name)
		for _, value := range attribute.Values {
			if key := [2]string{name, value}; !seen[key] {
				seen[key] = true
				values[name] = append(values[name], value)
			}
		}
	}
	return ldap.NewEntry(entry.DN, values)
}

func (l *lookup) searchAndBind(conn *ldap.Conn, login, password string) (result, error) {
	if err := l.bindService(conn); err != nil {
		return result{}, err
	}
	found, err := conn.Search(l.userSearch.request(login, "", l.attributes, 2))
	switch {
	case ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded), err == nil && len(found.Entries) > 1:
		return refusal(auth.Reject, "several entries match user %q", login), nil
	case err != nil:
		return result{}, requestError("user_search", err)
	case len(found.Entries) == 0 && len(found.Referrals) > 0:
		return result{}, referralError("user_search", found)
	case len(found.Entries) == 0 || found.Entries[0].DN == "": // an empty DN would bind anonymously
		return refusal(auth.NotMine, "user_search found no entry"), nil
	}
	entry := found.Entries[0]
	switch err := bindUser(conn, entry.DN, password); {
	case errors.Is(err, errMustChange):
		return refusal(auth.Reject, "%q: %v", entry.DN, err), nil
	case ldap.IsErrorAnyOf(err, refusedBind...):
		return refusal(auth.Reject, "%v", requestError(fmt.Sprintf("bind as %q", entry.DN), err)), nil
	case err != nil:
		return result{}, requestError("bind", err)
	}
	own, err := l.readEntry(conn, entry.DN)
	if err != nil {
		return result{}, err
	}
	return result{entry: complete(entry, own)}, l.bindService(conn)
}

var errMustChange = errors.New("the directory accepts the password only for changing it")

// bindUser binds as a user. The bind with a password that has been reset succeeds, and only a control tells.
func bindUser(conn *ldap.Conn, dn, password string) error {
	controls := []ldap.Control{ldap.NewControlBeheraPasswordPolicy()}
	bound, err := conn.SimpleBind(ldap.NewSimpleBindRequest(dn, password, controls))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(bound.Controls, demandsChange) {
		return errMustChange
	}
	return nil
}

func demandsChange(control ldap.Control) bool {
	switch c := control.(type) {
	case *ldap.ControlBeheraPasswordPolicy:
		return c.Error == ldap.BeheraChangeAfterReset || c.Error == ldap.BeheraPasswordExpired
	case *ldap.ControlVChuPasswordMustChange:
		return c.MustChange
	}
	return false
}

// bindService binds as the service account, if there is one.
func (l *lookup) bindService(conn *ldap.Conn) error {
	if l.bindDN == "" {
		return nil
	}
	if err := conn.Bind(l.bindDN, l.bindPassword); err != nil {
		return requestError("bind as bind_dn", err)
	}
	return nil
}

func referralError(search string, found *ldap.SearchResult) error {
	return fmt.Errorf("%s is incomplete, because the directory refers to %.200q: choose a base without referrals",
		search, found.Referrals[0])
}

func userDN(template, login string) string {
	return strings.ReplaceAll(template, userPlaceholder, ldap.EscapeDN(login))
}

func (s *search) request(user, dn string, attributes []string, limit int) *ldap.SearchRequest {
	// A Replacer makes one pass, so a value that looks like a placeholder stays text.
	values := strings.NewReplacer(userPlaceholder, ldap.EscapeFilter(user), dnPlaceholder, ldap.EscapeFilter(dn))
	return &ldap.SearchRequest{
		BaseDN: s.base, Scope: ldap.ScopeWholeSubtree, Filter: values.Replace(s.filter), Attributes: attributes,
		SizeLimit: limit, EnforceSizeLimit: true,
	}
}
