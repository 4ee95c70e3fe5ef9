package ldap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/sdk/auth"
)

// maxGroups limits the results of a group search.
const maxGroups = 10000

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
	attributes              []string // to read from the user's entry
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
	return r, err
}

func (l *lookup) bindDirectly(conn *ldap.Conn, login, password string) (result, error) {
	dn := userDN(l.userDN, login)
	if err := conn.Bind(dn, password); ldap.IsErrorAnyOf(err, refusedBind...) {
		// An unknown user looks like a wrong password, and a later authenticator may know the name.
		return refusal(auth.NotMine, "%v", requestError("bind", err)), nil
	} else if err != nil {
		return result{}, requestError("bind", err)
	}
	if err := l.bindService(conn); err != nil {
		return result{}, err
	}
	found, err := conn.Search(&ldap.SearchRequest{
		BaseDN: dn, Scope: ldap.ScopeBaseObject, Filter: "(objectClass=*)", Attributes: l.attributes,
	})
	if err != nil && !ldap.IsErrorWithCode(err, ldap.LDAPResultNoSuchObject) {
		return result{}, requestError("reading the user's entry", err)
	}
	if err != nil || len(found.Entries) != 1 {
		return refusal(auth.Reject, "the bind succeeded, but the entry %q cannot be read", dn), nil
	}
	return result{entry: found.Entries[0]}, nil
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
	case len(found.Entries) == 0 || found.Entries[0].DN == "": // an empty DN would bind anonymously
		return refusal(auth.NotMine, "user_search found no entry"), nil
	}
	entry := found.Entries[0]
	if err := conn.Bind(entry.DN, password); ldap.IsErrorAnyOf(err, refusedBind...) {
		return refusal(auth.Reject, "%v", requestError(fmt.Sprintf("bind as %q", entry.DN), err)), nil
	} else if err != nil {
		return result{}, requestError("bind", err)
	}
	if l.groupSearch != nil {
		err = l.bindService(conn)
	}
	return result{entry: entry}, err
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

// readGroups returns all of a user's groups or an error. With only some, a restrictive rule could be skipped.
func (l *lookup) readGroups(conn *ldap.Conn, user result) ([]*ldap.DN, error) {
	var names []string
	if l.groupSearch == nil {
		names = user.entry.GetEqualFoldAttributeValues(l.groupAttribute)
		for _, attribute := range user.entry.Attributes {
			// Active Directory returns a long list in ranges.
			if strings.HasPrefix(strings.ToLower(attribute.Name), strings.ToLower(l.groupAttribute)+";range=") {
				return nil, fmt.Errorf("%s of %q is incomplete: use group_search", l.groupAttribute, user.entry.DN)
			}
		}
	} else {
		const noAttributes = "1.1"
		found, err := conn.Search(l.groupSearch.request(user.name, user.entry.DN, []string{noAttributes}, maxGroups))
		if err != nil {
			return nil, requestError("group_search", err)
		}
		for _, entry := range found.Entries {
			names = append(names, entry.DN)
		}
	}
	groups := make([]*ldap.DN, len(names))
	for i, name := range names {
		var err error
		if groups[i], err = ldap.ParseDN(name); err != nil {
			return nil, fmt.Errorf("group %.200q of %q is not a DN", name, user.entry.DN)
		}
	}
	return groups, nil
}

// memberOfAny reports whether the user is in one of a rule's groups. A rule without groups matches every user.
func (r *result) memberOfAny(groups []string) bool {
	return len(groups) == 0 || slices.ContainsFunc(groups, func(group string) bool {
		dn, err := ldap.ParseDN(group)
		return err == nil && slices.ContainsFunc(r.groups, dn.EqualFold)
	})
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
