package main

import (
	"strings"
	"testing"
)

func TestReportsErrorsOfOnePlatform(t *testing.T) {
	t.Parallel()
	for platform, want := range map[string]string{
		"linux/arm64":   "",
		"linux/386":     "overflows",
		"windows/amd64": "undefined: onlyOnLinux",
		"windows":       "want GOOS/GOARCH",
	} {
		t.Run(platform, func(t *testing.T) {
			t.Parallel()
			var stderr strings.Builder
			code := run("testdata/platforms", []string{platform}, &stderr)
			if (code == 0) != (want == "") || !strings.Contains(stderr.String(), want) {
				t.Errorf("exit code %d, output %q; want %q", code, stderr.String(), want)
			}
		})
	}
}
