package subjectlists

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

func TestAReaderThatIgnoresTheNewerListsPermitsNothing(t *testing.T) {
	t.Parallel()
	some := []string{"a"}
	for _, s := range []auth.Subjects{
		{Authorize: some}, {Authorize: []string{}}, {AllowTopics: some},
		{DenyTopics: some}, {Allow: some, Deny: []string{">"}, DenyTopics: some},
	} {
		w := Encode(s)
		if !w.Nothing && !slices.Contains(w.Deny, ">") {
			t.Errorf("%+v is sent as %+v", s, w)
		}
		if got := w.Decode(); !slices.Equal(got.Deny, s.Deny) || got.Restricts() != s.Restricts() {
			t.Errorf("%+v is read as %+v", s, got)
		}
	}
}
