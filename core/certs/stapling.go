package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
)

// staple returns the staple of each certificate, or nil where none is needed. It reuses the previous generation's
// matching staples.
func (k *Keeper) staple(ctx context.Context, g, before *generation) ([]*staple, error) {
	staples := make([]*staple, len(g.certificates))
	for i := range g.certificates {
		c := &g.certificates[i]
		wanted, strict := needsStaple(g.stapling.Mode, c.Leaf)
		file := certificateFile(g.block, i)
		if g.stapling.Mode == config.OCSPNever && mustStaple(c.Leaf) {
			k.env.Log.Warnf("Certificate at '%s' has MustStaple but OCSP is disabled", file)
		}
		if !wanted {
			continue
		}
		source := stapleSource{
			file: file, leaf: c.Leaf, strict: strict, kept: stapleFile(g.storeDir, c.Leaf), responders: g.stapling.URLs,
			rules: validity{early: g.stapleSkew()},
		}
		if len(source.responders) == 0 {
			source.responders = c.Leaf.OCSPServer
		}
		s, err := k.obtainStaple(ctx, source, c, g.authorities, before.staples)
		if err != nil {
			return nil, err
		}
		staples[i] = s
	}
	return staples, nil
}

// obtainStaple adds the certificate's issuer to source, and returns the matching existing staple or a new one.
func (k *Keeper) obtainStaple(
	ctx context.Context, source stapleSource, c *tls.Certificate, cas *x509.CertPool, existing []*staple,
) (*staple, error) {
	issuer, err := issuerOf(c, cas)
	if err != nil {
		return nil, fmt.Errorf("OCSP stapling for certificate at '%s': %w", source.file, err)
	}
	source.issuer = issuer
	if i := slices.IndexFunc(existing, func(s *staple) bool { return s.equal(source) }); i >= 0 {
		return existing[i], nil
	}
	s := &staple{stapleSource: source, env: &k.env, ocspClient: k.ocspClient}
	return s, s.obtain(ctx)
}

func (s stapleSource) equal(other stapleSource) bool {
	return s.rules == other.rules &&
		s.file == other.file && s.kept == other.kept && s.strict == other.strict &&
		slices.Equal(s.responders, other.responders) &&
		s.leaf.Equal(other.leaf) && s.issuer.Equal(other.issuer)
}

// needsStaple reports whether a certificate is stapled in a mode, and whether its revocation stops the server.
func needsStaple(mode config.OCSPMode, leaf *x509.Certificate) (wanted, strict bool) {
	demanded := mustStaple(leaf)
	switch mode {
	case config.OCSPNever:
		return false, false
	case config.OCSPAlways:
		return true, true
	case config.OCSPMust:
		return demanded, demanded
	default:
		return demanded, false
	}
}

var (
	extensionFeatures = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}
	// featureStatusRequest is the number of the TLS extension status_request.
	featureStatusRequest = 5
)

// mustStaple reports whether a certificate has the must-staple extension (RFC 7633).
func mustStaple(leaf *x509.Certificate) bool {
	for _, e := range leaf.Extensions {
		if !e.Id.Equal(extensionFeatures) {
			continue
		}
		var features []int
		if _, err := asn1.Unmarshal(e.Value, &features); err == nil && slices.Contains(features, featureStatusRequest) {
			return true
		}
	}
	return false
}

// certificateFile returns the file or store of a block's i-th certificate.
func certificateFile(block *config.TLS, i int) string {
	switch {
	case block.Store.Name != "":
		return block.Store.Name
	case len(block.Pairs) > i:
		return block.Pairs[i].CertFile
	}
	return block.CertFile
}
