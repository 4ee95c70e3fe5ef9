package deployment

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/oci"
	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/wasm/script/bundle"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

const (
	// maxModuleSize is the most that the WASM runtime loads, in bytes. A server may accept less.
	maxModuleSize = 128 << 20
	// maxSignatureSize bounds a signature file, in bytes.
	maxSignatureSize = 1 << 20
)

// signatureSuffixes complete the names under which signatures are found beside a module.
var signatureSuffixes = []string{".sigstore.json", ".sigstore", ".bundle", ".sig"}

// module is a WASM module or a bundled script.
type module struct {
	kind       api.Kind
	content    []byte
	source     string // for the history
	signatures []signature.Signature
}

const registryCategory = "Registry"

func registryFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "plain-http", Category: registryCategory,
			Usage: "reach the registry without TLS; not needed on a loopback address"},
		&cli.StringFlag{Name: "registry-ca", Category: registryCategory, TakesFile: true,
			Usage: "PEM `FILE` of further CAs for the registry's certificate"},
	}
}

func openRepository(cmd *cli.Command, reference string) (*oci.Repository, error) {
	return oci.Open(reference, oci.Options{PlainHTTP: cmd.Bool("plain-http"), CAFile: cmd.String("registry-ca")})
}

// loadModule reads a file or pulls a reference, with its signatures, and checks it against --sha256.
func loadModule(ctx context.Context, cmd *cli.Command, location string) (*module, error) {
	var m *module
	var err error
	if strings.HasPrefix(location, oci.Scheme) {
		m, err = pullModule(ctx, cmd, location)
	} else {
		m, err = readSignedModule(location, cmd.IsSet("signature"))
	}
	if err != nil {
		return nil, err
	}
	for _, path := range cmd.StringSlice("signature") {
		if err := m.addSignatures(path); err != nil {
			return nil, err
		}
	}
	if !cmd.IsSet("sha256") {
		return m, nil
	}
	return m, m.checkDigest(cmd.String("sha256"))
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func pullModule(ctx context.Context, cmd *cli.Command, reference string) (*module, error) {
	repository, err := openRepository(cmd, reference)
	if err != nil {
		return nil, err
	}
	pulled, err := repository.Pull(ctx, maxModuleSize)
	if err != nil {
		return nil, err
	}
	if pulled.SignatureErr != nil {
		fmt.Fprintf(cmd.Root().ErrWriter, "warning: signatures of %s may be missing: %q\n",
			repository, pulled.SignatureErr.Error())
	}
	m, err := newModule(repository.String(), pulled.Content)
	if err != nil {
		return nil, err
	}
	m.signatures = pulled.Signatures
	return m, nil
}

// readSignedModule reads a module and, unless the user named others, the signatures beside it.
func readSignedModule(path string, named bool) (*module, error) {
	m, err := readModule(path)
	if err != nil || named {
		return m, err
	}
	for _, suffix := range signatureSuffixes {
		if err := m.addSignatures(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return m, nil
}

// readModule reads a WASM module, or bundles a script.
func readModule(path string) (*module, error) {
	var content []byte
	var err error
	if bundle.IsScript(path) {
		content, err = bundler.Build(path)
	} else {
		content, err = textfile.ReadRaw(path, maxModuleSize)
	}
	if err != nil {
		return nil, err
	}
	return newModule(filepath.Base(path), content)
}

func newModule(source string, content []byte) (*module, error) {
	m := &module{content: content, source: source}
	switch {
	case bytes.HasPrefix(content, []byte("\x00asm")):
		m.kind = api.WASM
	case bundle.Is(content):
		m.kind = api.Script
	default:
		return nil, fmt.Errorf("%s is not a WASM module; only sandboxed modules and scripts (.js, .ts) can be "+
			"deployed, never processes", source)
	}
	return m, nil
}

// addSignatures reads a file that cosign wrote.
func (m *module) addSignatures(path string) error {
	file, err := textfile.ReadRaw(path, maxSignatureSize)
	if err != nil {
		return err
	}
	if !signature.IsBinary(file) {
		file, err = textfile.Decode(file)
	}
	if err != nil {
		return fmt.Errorf("signature %s: %w", path, err)
	}
	found, err := signature.Parse(file)
	if err != nil {
		return fmt.Errorf("signature %s: %w", path, err)
	}
	m.signatures = append(m.signatures, found...)
	return nil
}

func (m *module) checkDigest(pinned string) error {
	sum, err := artefact.ParseSum(strings.TrimPrefix(pinned, api.DigestPrefix))
	if err != nil {
		return fmt.Errorf("--sha256: %w", err)
	}
	if want, got := api.DigestPrefix+sum.String(), api.Digest(m.content); got != want {
		return fmt.Errorf("%s: %w: its digest is %s, expected %s", m.source, artefact.ErrSum, got, want)
	}
	return nil
}
