package oci

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"

	"github.com/trellismq/trellis/internal/base/signature"
)

// maxDocumentSize bounds a manifest and a signature, in bytes.
const maxDocumentSize = 4 << 20

// moduleTypes are the media types of a layer that is a module. The last two predate the CNCF layout.
var moduleTypes = []string{
	wasmLayerType, scriptLayerType,
	"application/vnd.wasm.content.layer.v1+wasm", "application/vnd.module.wasm.content.layer.v1+wasm",
}

// Module is a pulled WASM module or bundled script. Its content matches the digests that lead to it.
type Module struct {
	Content    []byte
	Signatures []signature.Signature
	// SignatureErr says why Signatures may be incomplete. That matters only to a server that requires a signature.
	SignatureErr error
}

// manifest is an image manifest or an index.
type manifest struct {
	Layers    []ocispec.Descriptor `json:"layers"`
	Manifests []ocispec.Descriptor `json:"manifests"`

	descriptor ocispec.Descriptor
	raw        []byte
}

// Pull downloads the module and its signatures. A module of more than maxSize bytes is refused without being read.
func (r *Repository) Pull(ctx context.Context, maxSize int64) (*Module, error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	r.chooseProtocol(ctx)
	module, err := r.pull(ctx, maxSize)
	if err != nil {
		return nil, r.explain(err)
	}
	return module, nil
}

func (r *Repository) pull(ctx context.Context, maxSize int64) (*Module, error) {
	chain, err := r.resolve(ctx)
	if err != nil {
		return nil, err
	}
	layer, err := chain[len(chain)-1].moduleLayer()
	if err != nil {
		return nil, err
	}
	module := new(Module)
	module.Content, err = r.fetchBlob(ctx, layer, maxSize)
	if err != nil {
		return nil, fmt.Errorf("downloading the module: %w", err)
	}
	module.Signatures, module.SignatureErr = r.signatures(ctx, chain)
	return module, nil
}

// resolve returns the referenced manifest. If that is an index, its manifest for WASM follows it.
func (r *Repository) resolve(ctx context.Context) ([]*manifest, error) {
	top, err := r.fetchManifest(ctx, r.remote.Reference.Reference)
	if errors.Is(err, errdef.ErrNotFound) {
		return nil, errors.New("not found in the registry")
	}
	if err != nil {
		return nil, err
	}
	if len(top.Manifests) == 0 {
		return []*manifest{top}, nil
	}
	at := slices.IndexFunc(top.Manifests, func(d ocispec.Descriptor) bool {
		return len(top.Manifests) == 1 || d.Platform != nil && d.Platform.Architecture == wasmArchitecture
	})
	if at < 0 {
		return nil, errors.New("not a WASM artifact: the index has no manifest for the architecture wasm")
	}
	child, err := r.fetchManifest(ctx, top.Manifests[at].Digest.String())
	if err != nil {
		return nil, err
	}
	return []*manifest{top, child}, nil
}

// moduleLayer returns the layer with the module. A plain "oras push" gives it only a file name.
func (m *manifest) moduleLayer() (ocispec.Descriptor, error) {
	var modules []ocispec.Descriptor
	var types []string
	for _, layer := range m.Layers {
		types = append(types, layer.MediaType)
		named := strings.HasSuffix(layer.Annotations[ocispec.AnnotationTitle], ".wasm")
		if named || slices.Contains(moduleTypes, layer.MediaType) {
			modules = append(modules, layer)
		}
	}
	switch len(modules) {
	case 0:
		return ocispec.Descriptor{}, fmt.Errorf("not a WASM artifact: no layer has the type %s, only %q",
			wasmLayerType, slices.Compact(types))
	case 1:
		return modules[0], nil
	}
	return ocispec.Descriptor{}, fmt.Errorf("the artifact has %d modules; expected one", len(modules))
}

// fetchManifest downloads a manifest by tag or digest.
func (r *Repository) fetchManifest(ctx context.Context, reference string) (*manifest, error) {
	descriptor, body, err := r.remote.FetchReference(ctx, reference)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if err := checkSize(descriptor, maxDocumentSize); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	raw, err := content.ReadAll(body, descriptor)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	m := &manifest{descriptor: descriptor, raw: raw}
	if err := json.Unmarshal(raw, m); err != nil {
		return nil, fmt.Errorf("malformed manifest: %w", err)
	}
	return m, nil
}

// fetchBlob downloads a blob and checks its digest.
func (r *Repository) fetchBlob(ctx context.Context, blob ocispec.Descriptor, maxSize int64) ([]byte, error) {
	if err := checkSize(blob, maxSize); err != nil {
		return nil, err
	}
	if err := blob.Digest.Validate(); err != nil {
		return nil, fmt.Errorf("digest %q: %w", blob.Digest, err)
	}
	return content.FetchAll(ctx, r.remote.Blobs(), blob)
}

func checkSize(d ocispec.Descriptor, maxSize int64) error {
	if d.Size > maxSize {
		return fmt.Errorf("too large: it has %d bytes, the limit is %d MiB", d.Size, maxSize>>20)
	}
	return nil
}
