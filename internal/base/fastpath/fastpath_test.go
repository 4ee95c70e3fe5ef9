package fastpath

import "testing"

func TestListDisablesOnlyTheNamedPaths(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]bool{
		"":                      false,
		"all":                   true,
		"inline-commit":         true,
		"poller, inline-commit": true,
		"inline":                false,
		"poller":                false,
	} {
		if got := disables(list, "inline-commit"); got != want {
			t.Errorf("%q disables inline-commit: got %v, want %v", list, got, want)
		}
	}
}
