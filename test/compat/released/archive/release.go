package archive

import (
	"fmt"
	"path/filepath"
	"testing"
)

// Release is the folder with the fixtures that one release has written: formatN for the first release of format N,
// and formatN-VERSION for a later one.
type Release struct {
	Name, Dir string
	Format    int
}

// Releases lists the releases in a folder that have the given format or a later one. There must be some.
func Releases(t *testing.T, testdata string, firstFormat int) []Release {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(testdata, "format*"))
	check(t, err)
	var releases []Release
	for _, dir := range dirs {
		r := Release{Name: filepath.Base(dir), Dir: dir}
		_, err := fmt.Sscanf(r.Name, "format%d", &r.Format)
		check(t, err)
		if r.Format >= firstFormat {
			releases = append(releases, r)
		}
	}
	if len(releases) == 0 {
		t.Fatalf("%s has no fixtures of format %d or later", testdata, firstFormat)
	}
	return releases
}
