package oidc

import "testing"

func TestOmittedClaimDoesNotSkipItsRule(t *testing.T) {
	t.Parallel()
	rules := []conditions{{"role": {"admin"}}, {"groups": {"guests"}}, {"realm.roles": {"guest"}}, nil}
	for token, want := range map[string]string{
		`{"_claim_names":{"groups":"src1"}}`:  "groups",
		`{"hasgroups":true}`:                  "groups",
		`{"hasgroups":true,"role":"admin"}`:   "",
		`{"_claim_names":{"address":"src1"}}`: "",
		`{"_claim_names":{"realm":"src1"}}`:   "realm.roles",
		`{"_claim_names":{"real":"src1"}}`:    "",
		`{"groups":[]}`:                       "",
	} {
		if got := decodeClaims([]byte(token)).decidingOmission(rules); got != want {
			t.Errorf("%s: got %q, want %q", token, got, want)
		}
	}
}
