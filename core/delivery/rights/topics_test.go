package rights

import (
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

func TestATopicWildcardGivesARequestNoRightsOnDollarSubjects(t *testing.T) {
	t.Parallel()
	written := &auth.Permissions{Publish: auth.Subjects{AllowTopics: []string{"#", "$named/#"}}}
	resolved, err := written.ResolveTopics("", "")
	if err != nil {
		t.Fatal(err)
	}
	granted := All().Intersect(Of(resolved.Publish))
	for subject, want := range map[string]bool{"a.b": true, "$named.b": true, "$KV.b.k": false, "*.b": false} {
		body := []byte(`{"config": {"deliver_subject": "` + subject + `"}}`)
		block := granted.AddTo([]byte("$JS.API.CONSUMER.CREATE.S"), nil, body, -1)
		if granted.Covers(subject) != want || Read(block).Covers(subject) != want {
			t.Errorf("%s: want %t, got %q", subject, want, block)
		}
	}
}
