package intake

import (
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestReverseFindsWhatTheResultTellsOfTheSubject(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ source, destination, mapped, want string }{
		{"orders.>", "archive.>", "archive.eu.1", "orders.eu.1"},
		{"orders.>", "archive.>", "other.eu", ""},
		{"orders.>", "archive.>", "archive", ""},
		{"", "old.>", "old.a.b", "a.b"},
		{"a.*.*", "b.{{wildcard(2)}}.$1", "b.y.x", "a.x.y"},
		{"a.*.*", "b.$1", "b.x", "a.x._"},
		{"a.*.*", "b.$1", "b.x.y", ""},
		{"a.*", "{{partition(3,1)}}.{{wildcard(1)}}", "2.x", "a.x"},
		{"a.*.>", "b.{{split(1,-)}}.>", "b.x.y.z", "a._._"},
	} {
		m, err := NewMapping(&api.SubjectTransform{Source: c.source, Destination: c.destination})
		if err != nil {
			t.Fatal(err)
		}
		if got := string(m.Reverse([]byte(c.mapped))); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
