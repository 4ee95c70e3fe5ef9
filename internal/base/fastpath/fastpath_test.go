package fastpath

import "testing"

func TestListDisablesOnlyTheNamedPaths(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]bool{
		"":                   false,
		"all":                true,
		"tail-cache":         true,
		"poller, tail-cache": true,
		"inline":             false,
		"poller":             false,
	} {
		if got := disables(list, "tail-cache"); got != want {
			t.Errorf("%q disables tail-cache: got %v, want %v", list, got, want)
		}
	}
}
