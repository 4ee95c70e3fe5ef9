package process

import (
	"strings"
	"testing"
)

func TestPluginWithoutAValidListMayRenameAnySubject(t *testing.T) {
	t.Parallel()
	for opening, want := range map[string]string{
		``: ">", `{}`: ">", `{"renames": null}`: ">", `{"renames": ["a", 1]}`: ">", `{"renames": ["a..b"]}`: ">",
		`{"renames": ["a\r\nPING"]}`: ">", `{"renames": ["a b"]}`: ">",
		`{"renames": []}`: "", `{"renames": ["a.*", "b"], "later": 1}`: "a.* b",
	} {
		if got := strings.Join(renameSources([]byte(opening)), " "); got != want {
			t.Errorf("%s: got %q, want %q", opening, got, want)
		}
	}
}
