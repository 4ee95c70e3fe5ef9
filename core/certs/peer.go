package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"golang.org/x/crypto/ocsp"
)

// peerCheck asks the authorities whether the certificates that peers show were
// revoked. Safe for concurrent use; it waits for the network.
type peerCheck struct {
	settings config.OCSPPeer
	cache    *peerCache
	asker    *asker
	log      Logger
	report   func(Finding)
}

// Finding is what is found against a peer: that it is refused, or before that, the
// reason in one of the chains of its certificate.
type Finding struct {
	Peer *x509.Certificate
	// Link is the certificate at fault; nil when the peer is refused.
	Link   *x509.Certificate
	Reason string // word for word, as readers of events know it
}

// PeerError says why a peer was refused although its certificate is signed well.
type PeerError struct {
	// Subject of the certificate at fault: the peer's own, or that of an authority
	// between it and the root.
	Subject string
	Cause   error
}

// notValid is why peers are refused.
const notValid = "client not OCSP valid"

// Error returns the text for the log.
func (e *PeerError) Error() string {
	return fmt.Sprintf("%s: [%s]: %v", notValid, e.Subject, e.Cause)
}

// Unwrap returns the cause.
func (e *PeerError) Unwrap() error { return e.Cause }

var errNoChain = errors.New("the certificate was not verified")

// verify returns an error unless one of the chains from a peer's certificate to a
// root is free of certificates that the authorities do not vouch for. Certificates
// that name no responder are not asked about, and neither are roots.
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
			err = &PeerError{Subject: c.Subject.String(), Cause: err}
			if !p.settings.WarnOnly {
				p.report(Finding{Peer: chain[0], Link: c, Reason: reason})
				return err
			}
			p.log.Warnf("Peer allowed because warn_only is set: %v", err)
		}
	}
	return nil
}

// overHTTP returns those responders that can be asked.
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

// verifyLink returns an error unless the certificate is good in the eyes of its
// issuer, as the cache or a responder tells.
func (p *peerCheck) verifyLink(c, issuer *x509.Certificate, responders []string) error {
	// An answer that is to hold for no time must not hold for good.
	rules := validity{skew: p.settings.AllowedClockSkew, unset: max(p.settings.TTLUnsetNextUpdate, 1)}
	cached := p.cache.get(c, issuer)
	if cached != nil && rules.check(cached, p.asker.clock.Now()) == nil {
		p.cache.count(true)
		return p.judge(cached)
	}
	p.cache.count(false)
	ctx, cancel := context.WithTimeout(context.Background(), p.settings.CATimeout)
	defer cancel()
	fresh, err := p.asker.ask(ctx, responders, c, issuer, rules)
	switch {
	case err == nil:
		p.cache.put(c, fresh, rules.until(fresh))
		return p.judge(fresh)
	case errors.Is(err, errUnreachable) && p.settings.AllowWhenCAUnreachable && (cached == nil || cached.Status != ocsp.Revoked):
		p.log.Warnf("Peer allowed because allow_when_ca_unreachable is set: [%s]: %v", c.Subject, err)
		return nil
	default:
		return err
	}
}

// judge turns the status of an answer into an error.
func (p *peerCheck) judge(a *answer) error {
	if a.Status == ocsp.Good || a.Status == ocsp.Unknown && p.settings.UnknownIsGood {
		return nil
	}
	return &StatusError{a.Status}
}

// reasonOf is what readers of events are told of a certificate that is not good.
func reasonOf(err error) string {
	var status *StatusError
	switch {
	case errors.As(err, &status):
		return "Invalid OCSP response status: " + statusText(status.Status)
	case errors.Is(err, errNotAuthorised):
		return fmt.Sprintf("Invalid OCSP response delegation: %v", errNotAuthorised)
	case errors.Is(err, errNotInForce):
		return "OCSP response not in effectivity window"
	case errors.Is(err, errUnreachable):
		return "Failed OCSP response fetch"
	}
	return "Failed OCSP response parse"
}
