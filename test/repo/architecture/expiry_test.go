package architecture

import (
	"os"
	"regexp"
	"testing"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/version"
)

// until marks code that only the upgrade from the last release needs; see docs/design/releases.md.
var until = regexp.MustCompile(`// Until (\d+\.\d+)`)

// expiredMarks returns the marks in a source whose release has come.
func expiredMarks(source, comingVersion string) (marks []string) {
	coming, _ := version.Parse(comingVersion)
	for _, mark := range until.FindAllStringSubmatch(source, -1) {
		limit, _ := version.Parse(mark[1])
		if coming.Compare(limit) >= 0 {
			marks = append(marks, mark[0])
		}
	}
	return marks
}

func TestNoCodeOutlivesTheUpgradeThatNeedsIt(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		for _, path := range p.files() {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, mark := range expiredMarks(string(source), buildinfo.ComingVersion) {
				t.Errorf("%s: the code marked %q is no longer needed; delete it", path, mark)
			}
		}
	}
}

func TestMarkExpiresWhenItsReleaseIsTheComingOne(t *testing.T) {
	t.Parallel()
	for coming, want := range map[string]int{"0.9.0": 0, "0.13.1": 0, "0.14.0": 1, "1.0.0": 1} {
		if got := expiredMarks("// Until 0.14. The last release reads it.", coming); len(got) != want {
			t.Errorf("with %s coming, these have expired: %q", coming, got)
		}
	}
}

// The members that a cluster admits must be those that the unit upgrade tests, which reads this table.
func TestLastReleaseIsTheLastOneInTheTableOfReleases(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/stored-formats.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (\d+\.\d+) \|`).FindAllStringSubmatch(string(page), -1)
	if last := rows[len(rows)-1][1]; last != buildinfo.LastRelease {
		t.Errorf("the table ends with %s, but buildinfo.LastRelease is %s", last, buildinfo.LastRelease)
	}
}
