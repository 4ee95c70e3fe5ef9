package ldap

import (
	"fmt"
	"strings"
	"testing"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/sso"
)

const guestsAndOthers = `"rules": [
	{"groups": "cn=operators,ou=groups,dc=example,dc=com", "account": "GUESTS"}, {"account": "OTHERS"}]`

// expectAccount logs in. want is the user's account, or part of the error.
func expectAccount(t *testing.T, d *sso.Directory, user, want string, members ...string) {
	t.Helper()
	a, _ := authtest.Open(t, Driver{}, settings(append(members, member("url", d.URL), patient, guestsAndOthers)...))
	verdict, err := a.Authenticate(t.Context(), new(login(user, user+"-password")))
	got := fmt.Sprint(verdict.Outcome, err)
	if verdict.Identity != nil {
		got = verdict.Identity.Account
	}
	if !strings.Contains(got, want) {
		t.Errorf("%s with %s: got %s, want %s", user, members, got, want)
	}
}

func TestHiddenMembershipNeverLeadsToTheCatchAllRule(t *testing.T) {
	t.Parallel()
	for readers, want := range map[string]string{
		"users read": "GUESTS", "self read": "GUESTS", "* compare": "cannot tell", "* none": "cannot tell",
	} {
		t.Run(readers, func(t *testing.T) {
			t.Parallel()
			d := sso.StartDirectory(t, "access to attrs=memberOf by "+readers)
			for _, way := range [][]string{{direct}, {direct, service}, {userSearch}, {userSearch, service}} {
				expectAccount(t, d, "alice", want, way...)
			}
		})
	}
	d := sso.StartDirectory(t, "access to attrs=member by * none")
	expectAccount(t, d, "alice", "cannot tell", direct, service, byMember)
	d = sso.StartDirectory(t, `access to attrs=memberOf val="cn=operators,ou=groups,dc=example,dc=com" by * none`)
	expectAccount(t, d, "alice", "cannot tell", userSearch)
}

func TestUserWithoutGroupsGetsTheCatchAllRule(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t, "access to attrs=memberOf by users read")
	d.RemoveMember("staff", "bob")
	for _, way := range [][]string{{direct}, {userSearch}, {userSearch, service}, {direct, service, byMember}} {
		expectAccount(t, d, "bob", "OTHERS", way...)
	}
}

func TestEmptyAllowListOfARulePermitsNothing(t *testing.T) {
	t.Parallel()
	rules := `"rules": [{"permissions": {"publish": []}}]`
	a, _ := authtest.Open(t, Driver{}, settings(member("url", sso.StartDirectory(t).URL), patient, direct, rules))
	verdict, err := a.Authenticate(t.Context(), new(login("bob", "bob-password")))
	if err != nil {
		t.Fatal(err)
	}
	if p := verdict.Identity.Permissions; p.Publish.Allow == nil || p.Subscribe.Allow != nil {
		t.Errorf("the permissions are %#v", p)
	}
}

func TestSearchWithAReferralIsIncomplete(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	for _, parent := range []string{"groups", "people"} {
		referral := ldap.NewAddRequest("ou=remote,ou="+parent+",dc=example,dc=com", nil)
		referral.Attribute("objectClass", []string{"referral", "extensibleObject"})
		referral.Attribute("ref", []string{d.URL + "/dc=remote"})
		if err := d.Admin().Add(referral); err != nil {
			t.Fatal(err)
		}
	}
	expectAccount(t, d, "bob", "group_search is incomplete", direct, service, byMember)
	expectAccount(t, d, "remote", "user_search is incomplete", userSearch)
	expectAccount(t, d, "alice", "GUESTS", userSearch)
}

func TestSecondNameOfAUserSkipsNoRule(t *testing.T) {
	t.Parallel()
	d := sso.StartDirectory(t)
	alias := ldap.NewModifyRequest("uid=bob,ou=people,dc=example,dc=com", nil)
	alias.Add("uid", []string{"robert"})
	if err := d.Admin().Modify(alias); err != nil {
		t.Fatal(err)
	}
	// The description of a group stands in for memberUid, which the directory's schema lacks.
	const byName = `"group_search": {"base": "ou=groups,dc=example,dc=com", "filter": "(description={{user()}})"}`
	a, _ := authtest.Open(t, Driver{},
		settings(member("url", d.URL), patient, guestsAndOthers, userSearch, service, byName))
	expect := func(user, want string) {
		t.Helper()
		verdict, err := a.Authenticate(t.Context(), new(login(user, "bob-password")))
		got := verdict.Detail
		if verdict.Identity != nil {
			got = verdict.Identity.Account
		}
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, %v, want %s", user, got, err, want)
		}
	}
	expect("robert", "OTHERS")
	guests := ldap.NewModifyRequest("cn=operators,ou=groups,dc=example,dc=com", nil)
	guests.Add("description", []string{"bob"})
	if err := d.Admin().Modify(guests); err != nil {
		t.Fatal(err)
	}
	expect("bob", "GUESTS")
	expect("robert", `an earlier rule applies to its name "bob"`)
}
