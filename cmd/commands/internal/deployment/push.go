package deployment

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/oci"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/wasm/fuel"
)

func pushCommand() *cli.Command {
	return &cli.Command{
		Name:      "push",
		Usage:     "upload a module to an OCI registry",
		ArgsUsage: "FILE oci://HOST/REPOSITORY:TAG",
		Description: `FILE is a WASM module, or a script, which is bundled. Credentials are those of "docker login".
The output has the reference by digest, which "cosign sign" takes.

   trellis plugin push redact.wasm oci://registry.example.com/redact:1.4`,
		Flags:  append(registryFlags(), jsonFlag()),
		Action: printing(runPush),
	}
}

func runPush(ctx context.Context, cmd *cli.Command) (outcome, error) {
	if cmd.Args().Len() != 2 {
		return nil, usage.Errorf("a file and a reference are required")
	}
	path, reference := cmd.Args().Get(0), cmd.Args().Get(1)
	if strings.HasPrefix(path, oci.Scheme) { // the order of "oras push"
		path, reference = reference, path
	}
	repository, err := openRepository(cmd, reference)
	if err != nil {
		return nil, err
	}
	file, err := fileToPush(path)
	if err != nil {
		return nil, err
	}
	manifestDigest, err := repository.Push(ctx, file)
	if err != nil {
		return nil, err
	}
	return pushed{
		Reference: repository.String(), Pinned: repository.Pinned(manifestDigest), ManifestDigest: manifestDigest,
		Digest: api.Digest(file.Content), Size: len(file.Content),
	}, nil
}

func fileToPush(path string) (oci.File, error) {
	m, err := readModule(path)
	if err != nil {
		return oci.File{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return oci.File{}, err
	}
	file := oci.File{Name: filepath.Base(path), Created: info.ModTime(), Content: m.content}
	if m.kind == api.Script {
		file.Name = strings.TrimSuffix(file.Name, filepath.Ext(file.Name)) + ".js"
		return file, nil
	}
	// Metering is a server's first step with a module. It finds a truncated or damaged file, and needs no grants.
	if _, err := fuel.Meter(m.content, 0); err != nil {
		return oci.File{}, fmt.Errorf("%s is not a valid WASM module: %w", path, err)
	}
	return file, nil
}

// pushed is the outcome of a push.
type pushed struct {
	Reference      string `json:"reference"`
	Pinned         string `json:"pinned"`
	ManifestDigest string `json:"manifest_digest"`
	// Digest and Size describe the module, as in the history of a deployment.
	Digest string `json:"digest"`
	Size   int    `json:"size"`
}

func (p pushed) print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "Pushed %s\nManifest: %s\nModule:   %s, %d bytes\n",
		p.Reference, p.Pinned, p.Digest, p.Size)
	return err
}
