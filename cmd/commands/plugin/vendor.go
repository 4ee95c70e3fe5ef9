package plugin

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// refreshVendor runs "go mod vendor" in a Go project whose vendor folder no longer matches go.mod or the imports, as
// after "go get". Otherwise it does nothing, so an unchanged project needs no network.
func (p *project) refreshVendor(ctx context.Context, output io.Writer) error {
	if _, err := os.Stat(filepath.Join(p.folder, "vendor", "modules.txt")); err != nil || p.Build[0] != "go" {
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
