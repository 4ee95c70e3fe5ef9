package plugin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// refreshVendor runs "go mod vendor" in a Go project whose vendor folder no longer matches go.mod or the imports, as
// after "go get". Otherwise it does nothing, so an unchanged project needs no network.
func (p *project) refreshVendor(ctx context.Context, output io.Writer) error {
	if !p.isVendored() {
		return nil
	}
	var complaint strings.Builder
	list := p.command(ctx, &complaint, "go", "list", "-mod=vendor", "-deps", "-f", "{{.Name}}", "./...")
	list.Stdout = nil
	// Both "inconsistent vendoring" and a package that is not vendored mention the flag.
	// The build reports other errors.
	if list.Run() == nil || !strings.Contains(complaint.String(), "-mod=") {
		return nil
	}
	fmt.Fprintln(output, "the vendor folder is out of date; running go mod vendor")
	if err := p.command(ctx, output, "go", "mod", "vendor").Run(); err != nil {
		return fmt.Errorf("go mod vendor: %w; the folder is out of date because of:\n%s", err,
			strings.TrimSpace(complaint.String()))
	}
	return nil
}

// vendorKit brings a renewed kit, and the modules that it requires, into the vendor folder of a Go project.
func (p *project) vendorKit(ctx context.Context, output io.Writer) error {
	if len(p.Build) == 0 || !p.isVendored() {
		return nil
	}
	for _, step := range []string{"tidy", "vendor"} {
		if err := p.command(ctx, output, "go", "mod", step).Run(); err != nil {
			return fmt.Errorf("the vendor folder still has the old kit: go mod %s: %w", step, err)
		}
	}
	return nil
}

// isVendored reports whether the go command builds the project from a vendor folder.
func (p *project) isVendored() bool {
	_, err := os.Stat(filepath.Join(p.folder, "vendor", "modules.txt"))
	return err == nil && p.Build[0] == "go"
}

// buildArguments returns the build command. Go's build cache knows a package by its folder, so it would compile the
// vendored copy of gRPC although "go install" has compiled the one in the module cache. If both have the same sources,
// the command of a new project therefore builds from the module cache. An edited command may select other files.
func (p *project) buildArguments(ctx context.Context) []string {
	if !p.isVendored() || !slices.Equal(p.Build, []string{"go", "build", "-o", p.Artefact, "."}) {
		return p.Build
	}
	const moduleCache = "-mod=readonly"
	cached, err := p.sourceDigest(ctx, moduleCache)
	if err != nil {
		return p.Build
	}
	vendored, err := p.sourceDigest(ctx, "-mod=vendor")
	if err != nil || vendored != cached {
		return p.Build
	}
	return slices.Concat(p.Build[:2], []string{moduleCache}, p.Build[2:])
}

// sourceDigest returns a digest of the files outside the standard library that a build with the given -mod flag reads.
// It downloads nothing.
func (p *project) sourceDigest(ctx context.Context, mod string) (string, error) {
	var format strings.Builder
	format.WriteString("{{if not .Standard}}")
	for _, kind := range []string{"Go", "Cgo", "C", "CXX", "H", "S", "Syso", "Embed"} {
		format.WriteString("{{range ." + kind + "Files}}{{$.Dir}}/{{println .}}{{end}}")
	}
	list := p.command(ctx, nil, "go", "list", mod, "-buildvcs=false", "-deps", "-f", format.String()+"{{end}}", ".")
	list.Env = append(list.Env, "GOPROXY=off", "GONOPROXY=none")
	files, err := list.Output()
	if err != nil {
		return "", err
	}
	digest := sha256.New()
	for line := range strings.Lines(string(files)) {
		content, err := os.ReadFile(strings.TrimSuffix(line, "\n"))
		if err != nil {
			return "", err
		}
		fmt.Fprintf(digest, "%d\n%s", len(content), content)
	}
	return string(digest.Sum(nil)), nil
}
