package homedir

import (
	"path/filepath"
	"testing"
)

func TestOnlyALeadingTildeIsTheHomeFolder(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	t.Setenv("KEYS", "~/keys")
	for path, want := range map[string]string{
		"~": home, "~/a": filepath.Join(home, "a"), "$KEYS/a": filepath.Join(home, "keys", "a"), "a/~": "a/~", "": "",
	} {
		if got := Expand(path); got != want {
			t.Errorf("%q becomes %q, want %q", path, got, want)
		}
	}
	t.Setenv("HOME", "")
	t.Setenv("USERPROFILE", "")
	if got := Expand("~/a"); got != "~/a" {
		t.Errorf("without a home folder, got %q", got)
	}
}
