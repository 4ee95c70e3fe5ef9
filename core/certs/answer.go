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

// answer is what a responder says of one certificate, signed by the authority or
// by whom it has authorised.
type answer struct {
	*ocsp.Response
	raw []byte
}

var errNotAuthorised = errors.New("OCSP response is signed by an unauthorized responder")

// readAnswer reads what a responder, or a file, says about leaf and checks that it
// is said with the authority of issuer.
func readAnswer(raw []byte, leaf, issuer *x509.Certificate) (*answer, error) {
	r, err := ocsp.ParseResponseForCert(raw, leaf, issuer)
	if err != nil {
		return nil, err
	}
	signer := r.Certificate
	if signer != nil && !bytes.Equal(signer.Raw, issuer.Raw) && !slices.Contains(signer.ExtKeyUsage, x509.ExtKeyUsageOCSPSigning) {
		return nil, errNotAuthorised
	}
	return &answer{Response: r, raw: raw}, nil
}

// validity are the rules for how long an answer holds.
type validity struct {
	skew  time.Duration // difference of clocks that is tolerated
	unset time.Duration // how long answers hold that leave it open; 0: for good
}

// until is how long an answer holds, the zero time for good.
func (v validity) until(a *answer) time.Time {
	if a.NextUpdate.IsZero() && v.unset > 0 {
		return a.ThisUpdate.Add(v.unset)
	}
	return a.NextUpdate
}

// errNotInForce: an answer does not hold yet, or not any more.
var errNotInForce = errors.New("OCSP response is outside its validity period")

// check returns an error when the answer does not hold at a time.
func (v validity) check(a *answer, now time.Time) error {
	switch until := v.until(a); {
	case a.ThisUpdate.After(now.Add(v.skew)):
		return fmt.Errorf("%w: not valid before %s", errNotInForce, a.ThisUpdate.Format(time.RFC3339))
	case !until.IsZero() && until.Before(now.Add(-v.skew)):
		return fmt.Errorf("%w: expired at %s", errNotInForce, until.Format(time.RFC3339))
	}
	return nil
}

// statusText is how log lines and errors name a status.
func statusText(status int) string {
	switch status {
	case ocsp.Good:
		return "good"
	case ocsp.Revoked:
		return "revoked"
	}
	return "unknown"
}
