package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/ocsp"
)

// ocspResponse is the status of one certificate, signed by its issuer or a delegated responder.
type ocspResponse struct {
	*ocsp.Response
	raw []byte
}

var errNotAuthorised = errors.New("OCSP response is signed by an unauthorized responder")

// parseResponse parses an OCSP response for leaf, and verifies that issuer or its delegate signed it.
func parseResponse(raw []byte, leaf, issuer *x509.Certificate) (*ocspResponse, error) {
	r, err := ocsp.ParseResponseForCert(raw, leaf, issuer)
	if err != nil {
		return nil, err
	}
	signer := r.Certificate
	if signer != nil && !bytes.Equal(signer.Raw, issuer.Raw) &&
		!slices.Contains(signer.ExtKeyUsage, x509.ExtKeyUsageOCSPSigning) {
		return nil, errNotAuthorised
	}
	return &ocspResponse{Response: r, raw: raw}, nil
}

// validity holds the rules for a response's validity period.
type validity struct {
	skew  time.Duration // tolerated clock difference
	early time.Duration // the same, but only before the period
	unset time.Duration // lifetime of a response without NextUpdate; 0 for unlimited
}

// until returns the expiry of a response, or the zero time for none.
func (v validity) until(a *ocspResponse) time.Time {
	if a.NextUpdate.IsZero() && v.unset > 0 {
		return a.ThisUpdate.Add(v.unset)
	}
	return a.NextUpdate
}

// errOutsideValidity means that a response is not yet or no longer valid.
var errOutsideValidity = errors.New("OCSP response is outside its validity period")

// check returns an error unless the response is valid at now.
func (v validity) check(a *ocspResponse, now time.Time) error {
	switch until := v.until(a); {
	case a.ThisUpdate.After(now.Add(v.skew + v.early)):
		return fmt.Errorf("%w: not valid before %s", errOutsideValidity, a.ThisUpdate.Format(time.RFC3339))
	case !until.IsZero() && until.Before(now.Add(-v.skew)):
		return fmt.Errorf("%w: expired at %s", errOutsideValidity, until.Format(time.RFC3339))
	}
	return nil
}

// statusText returns the name of a status in log lines and errors.
func statusText(status int) string {
	switch status {
	case ocsp.Good:
		return "good"
	case ocsp.Revoked:
		return "revoked"
	}
	return "unknown"
}
