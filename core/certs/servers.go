package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/ocsp"
)

const defaultStapleSkew = 30 * time.Second

// stapleSkew returns the clock difference that is tolerated in a staple.
func (g *generation) stapleSkew() time.Duration {
	if skew := g.stapling.AllowedClockSkew; skew != nil {
		return *skew
	}
	return defaultStapleSkew
}

var errNoStaple = errors.New("the other server's certificate has no OCSP staple")

// serverConfig returns the configuration of connections to other servers, for both ends of a handshake.
func (k *Keeper) serverConfig(g *generation, own []ownCertificate, peers *peerCheck) *tls.Config {
	c := clientConfig(g.block, own, g.authorities, peers)
	c.RootCAs = g.authorities
	c.InsecureSkipVerify = g.block.Insecure
	c.SessionTicketsDisabled = true
	c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if len(own) == 0 {
			return new(tls.Certificate), nil
		}
		accepted := func(c ownCertificate) bool { return request.SupportsCertificate(&c.Certificate) == nil }
		return own[max(slices.IndexFunc(own, accepted), 0)].stapled(), nil
	}
	if g.role != meshMember {
		return c
	}
	c.ClientAuth = tls.RequireAndVerifyClientCert
	if len(g.staples) > 0 { // as in nats-server, a server that staples expects the same of the others
		verify := c.VerifyConnection
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if err := checkStaple(&state, k.env.Clock.Now(), g.stapleSkew()); err != nil || verify == nil {
				return err
			}
			return verify(state)
		}
	}
	return c
}

// checkStaple returns an error unless the peer has presented a current OCSP response with the status good.
func checkStaple(state *tls.ConnectionState, now time.Time, skew time.Duration) error {
	if len(state.OCSPResponse) == 0 {
		return errNoStaple
	}
	if len(state.VerifiedChains) == 0 {
		return errNoChain
	}
	chain := state.VerifiedChains[0]
	a, err := parseResponse(state.OCSPResponse, chain[0], chain[min(1, len(chain)-1)])
	if err == nil {
		err = validity{skew: skew}.check(a, now)
	}
	if err == nil && a.Status != ocsp.Good {
		err = &StatusError{a.Status}
	}
	if err != nil {
		return fmt.Errorf("OCSP staple of the other server: %w", err)
	}
	return nil
}
