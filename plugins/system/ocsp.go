package system

import (
	"crypto/sha256"
	"crypto/x509"

	"github.com/trellismq/trellis/sdk/auth"
)

// certificate is a certificate in an OCSP advisory.
type certificate struct {
	Subject     string `json:"subject,omitempty"`
	Issuer      string `json:"issuer,omitempty"`
	Fingerprint []byte `json:"fingerprint,omitempty"` // SHA-256 of Raw
	Raw         []byte `json:"raw,omitempty"`         // DER
}

func certificateOf(c *x509.Certificate) certificate {
	sum := sha256.Sum256(c.Raw)
	return certificate{
		Subject: auth.DistinguishedName(c.Subject), Issuer: auth.DistinguishedName(c.Issuer),
		Fingerprint: sum[:], Raw: c.Raw,
	}
}

// The types and subjects of OCSP peer advisories.
const (
	typePeerReject  = "io.nats.server.advisory.v1.ocsp_peer_reject"
	typeLinkInvalid = "io.nats.server.advisory.v1.ocsp_peer_link_invalid"
	peerReject      = "OCSP.PEER.CONN.REJECT"
	linkInvalid     = "OCSP.PEER.LINK.INVALID"
)

type peerRejectAdvisory struct {
	advisoryHead
	Kind   string      `json:"kind"`
	Peer   certificate `json:"peer"`
	Server *serverInfo `json:"server"`
	Reason string      `json:"reason"`
}

type linkInvalidAdvisory struct {
	advisoryHead
	Link   certificate `json:"link"`
	Peer   certificate `json:"peer"`
	Server *serverInfo `json:"server"`
	Reason string      `json:"reason"`
}

// PeerRejected publishes the advisory that a client was rejected because of its certificate.
func (s *System) PeerRejected(peer *x509.Certificate, reason string) {
	subject := s.serverSubject(peerReject)
	if !s.hasInterest(subject) {
		return
	}
	s.send(s.account, subject, func(sv *serverInfo) any {
		return &peerRejectAdvisory{
			advisoryHead: s.head(typePeerReject), Kind: "Client", Peer: certificateOf(peer),
			Server: sv, Reason: reason,
		}
	})
}

// LinkInvalid publishes the advisory that a certificate in a client's chain is invalid. peer is the client's own
// certificate, and link is the invalid one, which may be the same.
func (s *System) LinkInvalid(peer, link *x509.Certificate, reason string) {
	subject := s.serverSubject(linkInvalid)
	if !s.hasInterest(subject) {
		return
	}
	s.send(s.account, subject, func(sv *serverInfo) any {
		return &linkInvalidAdvisory{
			advisoryHead: s.head(typeLinkInvalid), Link: certificateOf(link), Peer: certificateOf(peer),
			Server: sv, Reason: reason,
		}
	})
}
