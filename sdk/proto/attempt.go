package proto

import (
	"crypto/x509"
	"fmt"
	"net/netip"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// EncodeAttempt encodes an attempt. The caller sets Now, the broker's time.
func EncodeAttempt(a *auth.Attempt) *pluginpb.Attempt {
	m := &pluginpb.Attempt{
		Id: a.ID, Type: string(a.Type),
		User: a.User, Password: a.Password, Token: a.Token, Nkey: a.NKey,
		Signature: a.Signature, Jwt: a.JWT, Nonce: a.Nonce,
		Name: a.Name, Lang: a.Lang, Version: a.Version, Protocol: int32(a.Protocol),
		Proxy: a.Proxy, Default: a.Default, Recheck: a.Recheck, Before: encodeIdentity(a.Before),
	}
	if a.Remote.IsValid() {
		m.Remote = a.Remote.String()
	}
	if a.Judged != nil {
		m.Judged = EncodeVerdict(a.Judged, nil)
	}
	if a.TLS != nil {
		m.Tls = &pluginpb.TLS{MapUser: a.TLS.MapUser, Version: uint32(a.TLS.Version), Cipher: uint32(a.TLS.Cipher)}
		for _, c := range a.TLS.PeerCertificates {
			m.Tls.PeerCertificates = append(m.Tls.PeerCertificates, c.Raw)
		}
	}
	return m
}

// DecodeAttempt decodes an attempt.
func DecodeAttempt(m *pluginpb.Attempt) (*auth.Attempt, error) {
	a := &auth.Attempt{
		ID: m.GetId(), Type: auth.ConnectionType(m.GetType()),
		User: m.GetUser(), Password: m.GetPassword(), Token: m.GetToken(), NKey: m.GetNkey(),
		Signature: m.GetSignature(), JWT: m.GetJwt(), Nonce: m.GetNonce(),
		Name: m.GetName(), Lang: m.GetLang(), Version: m.GetVersion(), Protocol: int(m.GetProtocol()),
		Proxy: m.GetProxy(), Default: m.GetDefault(), Recheck: m.GetRecheck(), Before: decodeIdentity(m.GetBefore()),
	}
	if m.GetRemote() != "" {
		remote, err := netip.ParseAddrPort(m.GetRemote())
		if err != nil {
			return nil, fmt.Errorf("remote address: %w", err)
		}
		a.Remote = remote
	}
	if m.GetJudged() != nil {
		judged, err := DecodeVerdict(m.GetJudged())
		if err != nil {
			return nil, fmt.Errorf("previous verdict: %w", err)
		}
		a.Judged = &judged
	}
	if t := m.GetTls(); t != nil {
		a.TLS = &auth.TLSState{MapUser: t.GetMapUser(), Version: uint16(t.GetVersion()), Cipher: uint16(t.GetCipher())}
		for _, raw := range t.GetPeerCertificates() {
			c, err := x509.ParseCertificate(raw)
			if err != nil {
				return nil, fmt.Errorf("certificate of the client: %w", err)
			}
			a.TLS.PeerCertificates = append(a.TLS.PeerCertificates, c)
		}
	}
	return a, nil
}
