package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// differingSections warns of each section of the configuration in which the servers of a cluster differ.
func (e *Evidence) differingSections() (findings []Finding) {
	type section struct{ cluster, name string }
	var sections []section
	byDigest := make(map[section]map[string][]string)
	for _, r := range e.Reports {
		if r.Mesh == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(r.Mesh.Sections)) {
			s, digest := section{r.Mesh.Cluster, name}, r.Mesh.Sections[name]
			if byDigest[s] == nil {
				sections = append(sections, s)
				byDigest[s] = make(map[string][]string)
			}
			byDigest[s][digest] = append(byDigest[s][digest], r.Server)
		}
	}
	for _, s := range sections {
		if len(byDigest[s]) == 1 {
			continue
		}
		var groups []string
		for _, names := range byDigest[s] {
			groups = append(groups, list(slices.Sorted(slices.Values(names))))
		}
		slices.Sort(groups)
		summary := fmt.Sprintf("differs between the servers: one version is on %s",
			strings.Join(groups, ", and another on "))
		findings = append(findings, Finding{Name: "configuration:" + s.name, Condition: diagnosis.Warn(summary,
			"Compare that section in their files, make it the same, and reload. Until then, what a client gets "+
				"depends on its server.")})
	}
	return findings
}
