package authtest

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

func TestAWrongIdentityIsReportedByField(t *testing.T) {
	t.Parallel()
	c := Case{Outcome: auth.Accept, Identity: &auth.Identity{User: "a", Key: "a", Account: "A", Tags: []string{"a.>"}}}
	identity := &auth.Identity{User: "a", Key: "a", Account: "B", Expires: time.Unix(0, 0).UTC()}
	got := c.mismatches(auth.Verdict{Outcome: auth.Accept, Identity: identity}, nil)
	want := []string{
		`identity.Account is "B", want "A"`,
		`identity.Expires is "1970-01-01T00:00:00Z", want "0001-01-01T00:00:00Z"`,
		`identity.Tags is null, want ["a.>"]`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
