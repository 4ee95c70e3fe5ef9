package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"golang.org/x/crypto/ocsp"
)

// peerCheck checks peers' certificates for revocation by OCSP. It is safe for concurrent use, and blocks on the
// network.
type peerCheck struct {
	settings   config.OCSPPeer
	cache      *peerCache
	ocspClient *ocspClient
	log        Logger
	report     func(Finding)
}

// Finding reports a failed check of a peer: first the failure in each of its chains, then its rejection.
type Finding struct {
	Peer *x509.Certificate
	// Link is the certificate at fault; nil when the peer is refused.
	Link   *x509.Certificate
	Reason string // the exact text that consumers of events expect
}

// PeerError is the reason for rejecting a peer whose certificate has a valid signature.
type PeerError struct {
	// Subject of the certificate at fault: the peer's own, or that of an authority
	// between it and the root.
	Subject string
	Cause   error
}

// notValid is the reason given for a rejected peer.
const notValid = "client not OCSP valid"

// Error returns the text for the log.
func (e *PeerError) Error() string {
	return fmt.Sprintf("%s: [%s]: %v", notValid, e.Subject, e.Cause)
}

// Unwrap returns the cause.
func (e *PeerError) Unwrap() error { return e.Cause }

var errNoChain = errors.New("the certificate was not verified")

// verify returns an error unless at least one of a peer's chains passes the OCSP check. Roots and certificates without
// a responder are not checked.
func (p *peerCheck) verify(chains [][]*x509.Certificate) error {
	var first error = &PeerError{Cause: errNoChain}
	for i, chain := range chains {
		err := p.verifyChain(chain)
		if err == nil {
			return nil
		}
		if i == 0 {
			first = err
		}
	}
	if len(chains) > 0 {
		p.report(Finding{Peer: chains[0][0], Reason: notValid})
	}
	return first
}

func (p *peerCheck) verifyChain(chain []*x509.Certificate) error {
	for i, c := range chain[:len(chain)-1] {
		responders := overHTTP(c.OCSPServer)
		if len(responders) == 0 {
			continue
		}
		if err := p.verifyLink(c, chain[i+1], responders); err != nil {
			reason := reasonOf(err)
			err = &PeerError{Subject: auth.DistinguishedName(c.Subject), Cause: err}
			if !p.settings.WarnOnly {
				p.report(Finding{Peer: chain[0], Link: c, Reason: reason})
				return err
			}
			p.log.Warnf("Peer allowed because warn_only is set: %v", err)
		}
	}
	return nil
}

// overHTTP returns the HTTP and HTTPS URLs among urls.
func overHTTP(urls []string) []string {
	var web []string
	for _, u := range urls {
		if lower := strings.ToLower(u); strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://") {
			web = append(web, u)
		}
	}
	return web
}

// StatusError is the status of a certificate that is not good.
type StatusError struct{ Status int } // of golang.org/x/crypto/ocsp

// Error returns the text for the log.
func (e *StatusError) Error() string { return "OCSP status is " + statusText(e.Status) }

// verifyLink returns an error unless the cache or a responder reports the certificate as good.
func (p *peerCheck) verifyLink(c, issuer *x509.Certificate, responders []string) error {
	// A TTL of 0 must mean no lifetime, not an unlimited one.
	rules := validity{skew: p.settings.AllowedClockSkew, unset: max(p.settings.TTLUnsetNextUpdate, 1)}
	cached := p.cache.get(c, issuer)
	if cached != nil && rules.check(cached, p.ocspClient.clock.Now()) == nil {
		p.cache.count(true)
		return p.statusErr(cached)
	}
	p.cache.count(false)
	ctx, cancel := context.WithTimeout(context.Background(), p.settings.CATimeout)
	defer cancel()
	fresh, err := p.ocspClient.ask(ctx, responders, c, issuer, rules)
	switch {
	case err == nil:
		p.cache.put(c, fresh, rules.until(fresh))
		return p.statusErr(fresh)
	case errors.Is(err, errUnreachable) && p.settings.AllowWhenCAUnreachable &&
		(cached == nil || cached.Status != ocsp.Revoked):
		p.log.Warnf("Peer allowed because allow_when_ca_unreachable is set: [%s]: %v",
			auth.DistinguishedName(c.Subject), err)
		return nil
	default:
		return err
	}
}

// statusErr returns an error unless the response's status is acceptable.
func (p *peerCheck) statusErr(a *ocspResponse) error {
	if a.Status == ocsp.Good || a.Status == ocsp.Unknown && p.settings.UnknownIsGood {
		return nil
	}
	return &StatusError{a.Status}
}

// reasonOf returns the reason in the event for a failed certificate.
func reasonOf(err error) string {
	var status *StatusError
	switch {
	case errors.As(err, &status):
		return "Invalid OCSP response status: " + statusText(status.Status)
	case errors.Is(err, errNotAuthorised):
		return fmt.Sprintf("Invalid OCSP response delegation: %v", errNotAuthorised)
	case errors.Is(err, errOutsideValidity):
		return "OCSP response not in effectivity window"
	case errors.Is(err, errUnreachable):
		return "Failed OCSP response fetch"
	}
	return "Failed OCSP response parse"
}
