package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const noticesFile = "THIRD-PARTY-NOTICES"

// embeddedLicences match the licences of third-party files in this repository that the program embeds.
var embeddedLicences = []string{
	"plugins/console/internal/pages/web/lib/*/LICENSE", "wasm/script/internal/engine/licenses/*/LICENSE",
}

var licenceName = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice)(\.txt|\.md|-.*)?$`)

// notices collects the licences of the modules that the full build links on a platform, and of embedded files.
func notices(ctx context.Context, goos, goarch string) (file, error) {
	const format = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}"
	listed, err := output(goCommand(ctx, goos, goarch, "list", "-deps", "-f", format, "./cmd/trellis"))
	if err != nil {
		return file{}, err
	}
	works := strings.FieldsFunc(listed, func(r rune) bool { return r == '\n' })
	for _, pattern := range embeddedLicences {
		embedded, err := filepath.Glob(pattern)
		if err != nil {
			return file{}, err
		}
		for _, path := range embedded {
			works = append(works, filepath.Base(filepath.Dir(path))+"\t"+filepath.Dir(path))
		}
	}
	slices.Sort(works)
	var text bytes.Buffer
	text.WriteString("Trellis includes the following works, and Go's standard library, which has the licence of\n" +
		"golang.org/x/sys. The source of each Go module is available under its module path and version.\n")
	for _, work := range slices.Compact(works) {
		name, folder, _ := strings.Cut(work, "\t")
		if err := appendLicences(&text, name, folder); err != nil {
			return file{}, err
		}
	}
	return file{data: text.Bytes()}, nil
}

func appendLicences(text *bytes.Buffer, name, folder string) error {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	before := text.Len()
	for _, entry := range entries {
		if entry.IsDir() || !licenceName.MatchString(entry.Name()) {
			continue
		}
		licence, err := os.ReadFile(filepath.Join(folder, entry.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(text, "\n===== %s: %s =====\n\n%s\n", name, entry.Name(), bytes.TrimSpace(licence))
	}
	if text.Len() == before {
		return fmt.Errorf("%s has no licence file in %s", name, folder)
	}
	return nil
}
