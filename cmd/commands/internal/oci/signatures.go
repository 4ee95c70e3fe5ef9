package oci

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/trellismq/trellis/internal/base/signature"
)

// How cosign marks what it stores.
const (
	signatureAnnotation = "dev.cosignproject.cosign/signature"
	bundleTypePrefix    = "application/vnd.dev.sigstore.bundle"
	cosignTypePrefix    = "application/vnd.dev.cosign.artifact.sig"
)

// maxReferrers bounds the referrers of one manifest, and their pages. It ends a list that a registry makes endless.
const maxReferrers = 10_000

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
		for _, layer := range layers {
			found, err := r.readSignatures(ctx, layer)
			failures = append(failures, err)
			for _, s := range found {
				s.Manifests = path
				all = append(all, s)
			}
		}
	}
	return all, errors.Join(failures...)
}

// signatureLayers returns the layers of the manifests in which cosign stores signatures: the one under the tag
// sha256-DIGEST.sig, and the referrers.
func (r *Repository) signatureLayers(ctx context.Context, signed ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	tag := strings.Replace(signed.Digest.String(), ":", "-", 1)
	referrers, err := r.referrers(ctx, signed, tag)
	failures := []error{err}
	references := []string{tag + ".sig"}
	for _, referrer := range referrers {
		if maySign(referrer.ArtifactType) && !slices.Contains(references, referrer.Digest.String()) {
			references = append(references, referrer.Digest.String())
		}
	}
	var layers []ocispec.Descriptor
	for _, reference := range references {
		m, err := r.fetchManifest(ctx, reference)
		if err == nil {
			layers = append(layers, m.Layers...)
		} else if !errors.Is(err, errdef.ErrNotFound) {
			failures = append(failures, err)
		}
	}
	return layers, errors.Join(failures...)
}

// referrers lists a manifest's referrers: by the registry's API, and from the index under a tag, which clients keep
// where they cannot use that API. They differ in when they think so, so both are read.
func (r *Repository) referrers(
	ctx context.Context, signed ocispec.Descriptor, tag string,
) (all []ocispec.Descriptor, err error) {
	apiErr := r.remote.Referrers(ctx, signed, "", func(page []ocispec.Descriptor) error {
		if len(all)+len(page) > maxReferrers {
			return fmt.Errorf("the manifest has more than %d referrers", maxReferrers)
		}
		all = append(all, page...)
		return nil
	})
	if len(all) == 0 && lacksReferrersAPI(apiErr) {
		apiErr = nil
	}
	index, err := r.fetchManifest(ctx, tag)
	if errors.Is(err, errdef.ErrNotFound) {
		return all, apiErr
	}
	if err == nil && index.descriptor.Digest != signed.Digest { // some registries resolve the tag to the manifest
		all = append(all, index.Manifests...)
	}
	return all, errors.Join(apiErr, err)
}

// lacksReferrersAPI recognizes the statuses besides 404 with which registries say that.
func lacksReferrersAPI(err error) bool {
	statuses := []int{
		http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusNotImplemented,
	}
	refused, ok := errors.AsType[*errcode.ErrorResponse](err)
	return ok && slices.Contains(statuses, refused.StatusCode)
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
