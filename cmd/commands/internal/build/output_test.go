package build

import "testing"

func TestProgramGetsItsExtensionOnWindows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ path, hostOS, platform, want string }{
		{"broker", "windows", "windows/amd64", "broker.exe"},
		{"broker.exe", "windows", "windows/amd64", "broker.exe"},
		{"broker", "windows", "linux/arm64", "broker"},
		{"broker", "linux", "windows/amd64", "broker"},
	} {
		if got := outputName(c.path, c.hostOS, c.platform); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
