package main

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

func TestShippedPagesHaveNoDeadLinks(t *testing.T) {
	t.Parallel()
	files, err := documentation(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	code, target := regexp.MustCompile("(?s)```.*?```"), regexp.MustCompile(`\]\(([^()\s#]+)[^()\s]*\)`)
	for name, f := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, match := range target.FindAllSubmatch(code.ReplaceAll(f.data, nil), -1) {
			_, shipped := files[path.Join(path.Dir(name), string(match[1]))]
			if !shipped && !strings.Contains(string(match[1]), "://") {
				t.Errorf("%s links to %s", name, match[1])
			}
		}
	}
	for page, want := range map[string]string{
		"docs/guides/daemon/monitoring.md": "[alert rules](../../../deploy/prometheus/alerts.yml)",
		"docs/guides/storage/README.md":    "](../../../storage-drivers/file/README.md)",
		"docs/guides/daemon/kubernetes.md": "Helm chart (`deploy/helm/trellis` in the source)",
	} {
		if !strings.Contains(string(files[page].data), want) {
			t.Errorf("%s lacks %s", page, want)
		}
	}
}
