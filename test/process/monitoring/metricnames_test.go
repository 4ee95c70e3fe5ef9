//go:build integration

package monitoring

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	metricHelp = regexp.MustCompile(`(?m)^# HELP (gnatsd_\w+) `)
	metricRow  = regexp.MustCompile("(?m)^\\| `(gnatsd_\\w+)` \\|")
)

// The page for operators lists exactly the metrics that there are.
func TestMetricsAreDocumented(t *testing.T) {
	t.Parallel()
	_, site := start(t, tenants)
	metrics := site.Get("/metrics").Body
	served := metricNames(metricHelp, metrics, 1)
	page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	withoutStreams, _, _ := strings.Cut(string(page), "### Streams and consumers") // streammetrics_test.go has the rest
	if listed := groupedMetrics(withoutStreams); !slices.Equal(listed, served) {
		t.Errorf("docs/reference/metrics.md lists\n%v\nserved are\n%v", listed, served)
	}
}

// metricNames are what a group of the expression finds, each once.
func metricNames(expression *regexp.Regexp, text string, group int) []string {
	found := make(map[string]bool)
	for _, match := range expression.FindAllStringSubmatch(text, -1) {
		found[match[group]] = true
	}
	return slices.Sorted(maps.Keys(found))
}

var (
	metricGroupRow = regexp.MustCompile("(?m)^\\| `(\\w+_)` \\| (.*) \\|$")
	metricSuffix   = regexp.MustCompile("`(\\w+)`")
)

// groupedMetrics returns the sorted names in the table rows that give a prefix and a list of suffixes.
func groupedMetrics(text string) []string {
	var names []string
	for _, row := range metricGroupRow.FindAllStringSubmatch(text, -1) {
		for _, suffix := range metricNames(metricSuffix, row[2], 1) {
			names = append(names, row[1]+suffix)
		}
	}
	slices.Sort(names)
	return names
}
