package topic

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// checkPermission compares the translation of permissions with that of a client's filters and topics.
func checkPermission(t rapid.TB, text string) {
	if subjects, err := auth.TopicSubjects(text); err == nil && len(text) < 1000 && !strings.HasPrefix(text, "$MQTT/") {
		want, err := FilterSubject(text)
		parent, hasParent := Parent(want)
		coversParent := hasParent == (len(subjects) == 2) && subjects[len(subjects)-1] == parent
		if err != nil || subjects[0] != want || !coversParent {
			t.Fatalf("the filter %q gives %q, and for a client %q, %v", text, subjects, want, err)
		}
	}
	own := &auth.Permissions{Subscribe: auth.Subjects{AllowTopics: []string{"a/{{client_id()}}/b"}}}
	resolved, err := own.ResolveTopics("ann", text)
	if err != nil || len(text) >= 1000 {
		return
	}
	got := resolved.Subscribe.Allow[0]
	isOneLevel := subject.TokenCount(got) == 3 && !subject.HasWildcard(got) && len(strings.Fields(got)) == 1
	if want, _ := Subject("a/" + text + "/b"); got != want || !isOneLevel {
		t.Fatalf("the name %q gives %q, and for a client %q", text, got, want)
	}
}

func TestPermissionsTranslateTopicsAsClientsDo(t *testing.T) {
	t.Parallel()
	part := rapid.SampledFrom([]string{
		"a", "b:", "/", "/", "+", "#", ".", " ", "*", ">", "$", "é", "\u00a0", "\n", "\xff", "{{user()}}",
	})
	proptest.Check(t, func(t *rapid.T) {
		checkPermission(t, strings.Join(rapid.SliceOfN(part, 0, 5).Draw(t, "parts"), ""))
	})
}

func FuzzPermissionTopics(f *testing.F) {
	for _, seed := range []string{"a/+/#", "/a.b c/", "*", "a\u2003b", "{{user()}}"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) { checkPermission(t, text) })
}
