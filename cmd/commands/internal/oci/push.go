package oci

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"

	"github.com/trellismq/trellis/wasm/script/bundle"
)

// The media types of the CNCF layout for WASM, and Trellis's own for a bundled script.
const (
	wasmConfigType   = "application/vnd.wasm.config.v0+json"
	wasmLayerType    = "application/wasm"
	scriptConfigType = "application/vnd.trellis.script.config.v1+json"
	scriptLayerType  = "application/vnd.trellis.script.bundle.v1+javascript"
)

const wasmArchitecture = "wasm"

// config is the configuration blob of an artifact.
type config struct {
	Created      time.Time `json:"created"`
	Architecture string    `json:"architecture,omitempty"`
	OS           string    `json:"os,omitempty"`
	LayerDigests []string  `json:"layerDigests"`
}

// File is a WASM module or a bundled script to push. Equal files give equal manifests, so pushing one again keeps its
// signatures valid.
type File struct {
	Name    string // without a folder
	Created time.Time
	Content []byte
}

// Push stores a file under the reference's tag, and returns the digest of its manifest.
func (r *Repository) Push(ctx context.Context, file File) (string, error) {
	if r.remote.Reference.ValidateReferenceAsTag() != nil {
		return "", errors.New("a push needs a tag, not a digest")
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	r.chooseProtocol(ctx)
	digest, err := r.push(ctx, file)
	if err != nil {
		return "", r.explain(err)
	}
	return digest, nil
}

func (r *Repository) push(ctx context.Context, file File) (string, error) {
	configType, layerType := scriptConfigType, scriptLayerType
	settings := config{Created: file.Created.UTC().Truncate(time.Second)}
	if !bundle.Is(file.Content) {
		configType, layerType = wasmConfigType, wasmLayerType
		settings.Architecture = wasmArchitecture
		settings.OS = "wasip1" // the layout's value for a module that is not a component
	}
	layer, err := r.pushBlob(ctx, layerType, file.Content)
	if err != nil {
		return "", fmt.Errorf("uploading the module: %w", err)
	}
	layer.Annotations = map[string]string{ocispec.AnnotationTitle: file.Name}
	settings.LayerDigests = []string{layer.Digest.String()}
	encoded, err := json.Marshal(settings)
	if err != nil {
		return "", err
	}
	configBlob, err := r.pushBlob(ctx, configType, encoded)
	if err != nil {
		return "", fmt.Errorf("uploading the configuration: %w", err)
	}
	manifest, err := json.Marshal(ocispec.Manifest{
		SchemaVersion: 2,
		MediaType:     ocispec.MediaTypeImageManifest,
		Config:        configBlob,
		Layers:        []ocispec.Descriptor{layer},
	})
	if err != nil {
		return "", err
	}
	descriptor := content.NewDescriptorFromBytes(ocispec.MediaTypeImageManifest, manifest)
	err = r.remote.PushReference(ctx, descriptor, bytes.NewReader(manifest), r.remote.Reference.Reference)
	if err != nil {
		return "", fmt.Errorf("uploading the manifest: %w", err)
	}
	return descriptor.Digest.String(), nil
}

// pushBlob uploads a blob unless the repository has it.
func (r *Repository) pushBlob(ctx context.Context, mediaType string, blob []byte) (ocispec.Descriptor, error) {
	descriptor := content.NewDescriptorFromBytes(mediaType, blob)
	exists, err := r.remote.Exists(ctx, descriptor)
	if err != nil || exists {
		return descriptor, err
	}
	return descriptor, r.remote.Push(ctx, descriptor, bytes.NewReader(blob))
}
