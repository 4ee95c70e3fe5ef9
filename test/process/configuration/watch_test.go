//go:build integration && unix

package configuration

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// swapVolume replaces the file of a volume as the kubelet does: it is a link through the link ..data.
func swapVolume(t *testing.T, volume, text string) {
	t.Helper()
	version, err := os.MkdirTemp(volume, "..version")
	for _, step := range []func() error{
		func() error { return err },
		func() error { return os.WriteFile(filepath.Join(version, "users.conf"), []byte(text), 0o600) },
		func() error { return os.Symlink(filepath.Base(version), filepath.Join(volume, "..next")) },
		func() error { return os.Rename(filepath.Join(volume, "..next"), filepath.Join(volume, "..data")) },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReloadOnChangeFollowsAVolumeAndSurvivesABadVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	swapVolume(t, dir, "authorization { user: a, password: one }")
	if err := os.Symlink("..data/users.conf", filepath.Join(dir, "users.conf")); err != nil {
		t.Fatal(err)
	}
	s := server.Start(t, server.Options{Dir: dir, Config: `include users.conf; reload_on_change: [".", absent]`})
	swapVolume(t, dir, "authorization { user: a, password")
	s.WaitFor("Failed to reload server configuration")
	natsgo.Connect(t, s.URL("a:one")).Close()
	swapVolume(t, dir, "authorization { user: a, password: two }")
	s.WaitFor("Reloaded server configuration")
	natsgo.Connect(t, s.URL("a:two"))
}

// The unit vm tests this with a key that becomes readable for the server's user.
func TestReloadOnChangeSeesNewPermissions(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `reload_on_change: [server.conf]`})
	if err := os.Chmod(s.Path("server.conf"), 0o440); err != nil {
		t.Fatal(err)
	}
	s.WaitFor("Reloaded server configuration")
}

func TestReplacedSecretIsLoggedAtStartAndReload(t *testing.T) {
	t.Parallel()
	const config = "authorization { token: s3cret }\nauthorization { token: other }\n"
	s := server.Start(t, server.Options{Config: config})
	s.WaitForAt("WRN", `so the secret "authorization.token" there is not used`)
	s.Reload("authorization { user: a, password: s3cret }\nauthorization { user: a, password: other }\n")
	s.WaitForAt("WRN", `so the secret "authorization.password" there is not used`)
}
