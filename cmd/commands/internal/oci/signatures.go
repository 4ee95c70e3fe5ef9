package oci

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/errdef"

	"github.com/trellismq/trellis/internal/base/signature"
)

// How cosign marks what it stores.
const (
	signatureAnnotation = "dev.cosignproject.cosign/signature"
	bundleTypePrefix    = "application/vnd.dev.sigstore.bundle"
	cosignTypePrefix    = "application/vnd.dev.cosign.artifact.sig"
)

// Bounds on the search for the signatures of one manifest.
const (
	maxReferrerPages = 20
	maxReferrers     = 2 * signature.MaxSignatures
)

// signatures collects the signatures of each manifest in a chain that leads to the module. It returns those that it
// could read, also with an error.
func (r *Repository) signatures(ctx context.Context, chain []*manifest) ([]signature.Signature, error) {
	var all []signature.Signature
	var failures []error
	var path [][]byte // from the signed manifest to the module
	for _, signed := range slices.Backward(chain) {
		path = slices.Concat([][]byte{signed.raw}, path)
		layers, err := r.signatureLayers(ctx, signed.descriptor)
		failures = append(failures, err)
		for _, layer := range lastOf(layers, maxReferrers) {
			found, err := r.readSignatures(ctx, layer)
			failures = append(failures, err)
			for _, s := range found {
				s.Manifests = path
				all = append(all, s)
			}
		}
	}
	if len(all) > signature.MaxSignatures {
		failures = append(failures, fmt.Errorf("only the last %d signatures are used", signature.MaxSignatures))
	}
	return lastOf(all, signature.MaxSignatures), errors.Join(failures...)
}

func lastOf[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

// signatureLayers returns the layers of the manifests in which cosign stores signatures: the one under the tag
// sha256-DIGEST.sig, and the referrers.
func (r *Repository) signatureLayers(ctx context.Context, signed ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	var referrers []string
	err := r.remote.Referrers(ctx, signed, "", func(page []ocispec.Descriptor) error {
		for _, referrer := range page {
			if maySign(referrer.ArtifactType) {
				referrers = append(referrers, referrer.Digest.String())
			}
		}
		return nil
	})
	failures := []error{err}
	tag := strings.Replace(signed.Digest.String(), ":", "-", 1) + ".sig"
	var layers []ocispec.Descriptor
	for _, reference := range slices.Concat([]string{tag}, lastOf(referrers, maxReferrers)) {
		m, err := r.fetchManifest(ctx, reference)
		if err == nil {
			layers = append(layers, m.Layers...)
		} else if !errors.Is(err, errdef.ErrNotFound) {
			failures = append(failures, err)
		}
	}
	return layers, errors.Join(failures...)
}

// maySign reports whether a referrer may hold a signature. In a registry without the referrers API, cosign lists a
// bundle with the type of its empty configuration.
func maySign(artifactType string) bool {
	return artifactType == "" || artifactType == ocispec.MediaTypeEmptyJSON ||
		strings.HasPrefix(artifactType, bundleTypePrefix) || strings.HasPrefix(artifactType, cosignTypePrefix)
}

// readSignatures returns the signatures in a layer. A layer of another type has none.
func (r *Repository) readSignatures(ctx context.Context, layer ocispec.Descriptor) ([]signature.Signature, error) {
	isBundle := strings.HasPrefix(layer.MediaType, bundleTypePrefix)
	if !isBundle && layer.MediaType != signature.SimpleSigning {
		return nil, nil
	}
	blob, err := r.fetchBlob(ctx, layer, maxDocumentSize)
	if err != nil {
		return nil, fmt.Errorf("signature: %w", err)
	}
	if isBundle {
		found, err := signature.Parse(blob)
		return slices.DeleteFunc(found, signature.Signature.IsAttestation), err
	}
	value, err := base64.StdEncoding.DecodeString(layer.Annotations[signatureAnnotation])
	if err != nil {
		return nil, fmt.Errorf("malformed signature: %w", err)
	}
	return []signature.Signature{{Value: value, PayloadType: signature.SimpleSigning, Payload: blob}}, nil
}
