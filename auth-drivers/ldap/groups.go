package ldap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"
)

const (
	// maxGroups limits the results of a group search.
	maxGroups = 10000
	// noAttributes requests only the DNs of entries.
	noAttributes = "1.1"
)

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
		found, err := conn.Search(l.groupSearch.request(user.name, user.entry.DN, []string{noAttributes}, maxGroups))
		if err != nil {
			return nil, requestError("group_search", err)
		}
		if len(found.Referrals) > 0 {
			return nil, referralError("group_search", found)
		}
		for _, entry := range found.Entries {
			names = append(names, entry.DN)
		}
	}
	groups := make([]*ldap.DN, len(names))
	for i, name := range names {
		var err error
		groups[i], err = ldap.ParseDN(name)
		if err != nil {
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

// nameWithEarlierRule returns another name of a user for which group_search leads to an earlier rule, or "". Such a
// user could choose the login name to skip a restrictive rule. Adding the groups of that name could grant more instead.
func (l *lookup) nameWithEarlierRule(conn *ldap.Conn, user result) (string, error) {
	matching := slices.IndexFunc(l.ruleGroups, user.memberOfAny)
	if matching <= 0 || l.groupSearch == nil || !strings.Contains(l.groupSearch.filter, userPlaceholder) {
		return "", nil
	}
	for _, name := range user.entry.GetEqualFoldAttributeValues(l.userAttribute) {
		if name == user.name {
			continue
		}
		groups, err := l.readGroups(conn, result{entry: user.entry, name: name})
		if err != nil {
			return "", err
		}
		other := result{groups: groups}
		if slices.ContainsFunc(l.ruleGroups[:matching], other.memberOfAny) {
			return name, nil
		}
	}
	return "", nil
}

var errHidden = errors.New("the membership cannot be read; check the DN and the rights of bind_dn")

// confirmNoMembership asks the directory about the groups of the rules that a user skips. In the result of a
// search, a hidden membership looks like none.
func (l *lookup) confirmNoMembership(conn *ldap.Conn, user result) error {
	confirm := l.confirmByAttribute
	if l.groupSearch != nil {
		confirm = l.confirmBySearch
	}
	matching := slices.IndexFunc(l.ruleGroups, user.memberOfAny)
	for _, group := range slices.Concat(l.ruleGroups[:max(matching, 0)]...) {
		if err := confirm(conn, user, group); err != nil {
			return fmt.Errorf("cannot tell whether %q is in the group %q: %w", user.entry.DN, group, err)
		}
	}
	return nil
}

func (l *lookup) confirmByAttribute(conn *ldap.Conn, user result, group string) error {
	member, err := conn.Compare(user.entry.DN, l.groupAttribute, group)
	if len(user.groups) > 0 && ldap.IsErrorWithCode(err, ldap.LDAPResultUnwillingToPerform) {
		return nil // the directory has no compare operation, and has shown the attribute
	}
	if err != nil && !ldap.IsErrorWithCode(err, ldap.LDAPResultNoSuchAttribute) {
		return requestError("comparing "+l.groupAttribute, err)
	}
	if member {
		return errHidden
	}
	return nil
}

// confirmBySearch requires the group to match the negated filter. A hidden attribute matches in neither form.
func (l *lookup) confirmBySearch(conn *ldap.Conn, user result, group string) error {
	request := l.groupSearch.request(user.name, user.entry.DN, []string{noAttributes}, 1)
	request.BaseDN = group
	request.Scope = ldap.ScopeBaseObject
	request.Filter = "(!" + request.Filter + ")"
	found, err := conn.Search(request)
	if err != nil {
		return requestError("reading the group", err)
	}
	if len(found.Entries) == 0 {
		return errHidden
	}
	return nil
}
