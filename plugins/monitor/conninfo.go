package monitor

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"net/netip"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/auth"
)

// ConnInfo is one connection of [Connz] (monitoring, connection object). The fields marked "auth" are set only if the
// request asks for them. pending_size is the older name of pending_bytes.
type ConnInfo struct {
	ID             uint64        `json:"cid"`
	Kind           string        `json:"kind,omitempty"`
	Type           string        `json:"type,omitempty"`
	IP             netip.Addr    `json:"ip"` // "" for in-process connections
	Port           int           `json:"port"`
	Start          time.Time     `json:"start"`
	LastActivity   time.Time     `json:"last_activity"`
	Stop           time.Time     `json:"stop,omitzero"`
	Reason         string        `json:"reason,omitempty"`
	RTT            RoundTrip     `json:"rtt"`
	Uptime         Uptime        `json:"uptime"`
	Idle           Uptime        `json:"idle"`
	PendingBytes   int64         `json:"pending_bytes"`
	PendingSize    int64         `json:"pending_size"`
	InMsgs         int64         `json:"in_msgs"`
	OutMsgs        int64         `json:"out_msgs"`
	InBytes        int64         `json:"in_bytes"`
	OutBytes       int64         `json:"out_bytes"`
	Stalls         int64         `json:"stalls,omitempty"`
	Subscriptions  uint32        `json:"subscriptions"`
	Name           string        `json:"name,omitempty"`
	Lang           string        `json:"lang,omitempty"`
	Version        string        `json:"version,omitempty"`
	TLSVersion     string        `json:"tls_version,omitempty"`
	TLSCipher      string        `json:"tls_cipher_suite,omitempty"`
	TLSPeerCerts   []TLSPeerCert `json:"tls_peer_certs,omitempty"` // auth
	TLSFirst       bool          `json:"tls_first,omitempty"`
	AuthorizedUser string        `json:"authorized_user,omitempty"` // auth
	Account        string        `json:"account,omitempty"`         // auth
	Subs           []string      `json:"subscriptions_list,omitempty"`
	SubsDetail     []SubDetail   `json:"subscriptions_list_detail,omitempty"`
	JWT            string        `json:"jwt,omitempty"`        // auth
	IssuerKey      string        `json:"issuer_key,omitempty"` // auth
	NameTag        string        `json:"name_tag,omitempty"`   // auth
	Tags           []string      `json:"tags,omitempty"`       // auth
	MQTTClient     string        `json:"mqtt_client,omitempty"`
	Proxy          *ProxyVarz    `json:"proxy,omitempty"`

	// AuthorizeSubject and AuthorizeWait are set while it has waited for a decision on a subject for a second or more.
	AuthorizeSubject string `json:"authorize_subject,omitempty"`
	AuthorizeWait    Uptime `json:"authorize_wait,omitempty"`

	// Denied counts the publishes and subscriptions that permissions have denied. The other fields describe the latest.
	Denied          int64     `json:"denied,omitempty"`
	DeniedOperation string    `json:"denied_operation,omitempty"` // publish or subscribe
	DeniedSubject   string    `json:"denied_subject,omitempty"`
	DeniedTime      time.Time `json:"denied_time,omitzero"`
}

// TLSPeerCert is a certificate that a client presented.
type TLSPeerCert struct {
	Subject    string `json:"subject,omitempty"`
	SPKISHA256 string `json:"spki_sha256,omitempty"` // of the public key, lower-case hex
	CertSHA256 string `json:"cert_sha256,omitempty"` // of the certificate, lower-case hex
}

// SubDetail is one subscription.
type SubDetail struct {
	Account    string `json:"account,omitempty"`
	AccountTag string `json:"account_tag,omitempty"`
	Subject    string `json:"subject"`
	Queue      string `json:"qgroup,omitempty"`
	SID        string `json:"sid"`
	Msgs       int64  `json:"msgs"`
	Max        int64  `json:"max,omitempty"`
	CID        uint64 `json:"cid"`
}

// describe fills in the fields that o requests. now is the time of the snapshot.
func (i *ConnInfo) describe(c *broker.Connection, o *ConnzOptions, now time.Time) {
	*i = ConnInfo{
		ID: c.ID, Kind: "Client", Type: protocolOf(c.Type), Reason: string(c.Reason),
		IP: c.Remote.Addr(), Port: int(c.Remote.Port()),
		Start: c.Start.UTC(), LastActivity: c.LastActivity.UTC(), Stop: c.Stop.UTC(), RTT: RoundTrip(c.RTT),
		Uptime: Uptime(lasted(c, now)), Idle: Uptime(idled(c, now)),
		PendingBytes: c.Pending, PendingSize: c.Pending, Stalls: c.Stalls,
		InMsgs: c.In.Messages, InBytes: c.In.Bytes, OutMsgs: c.Out.Messages, OutBytes: c.Out.Bytes,
		Subscriptions: uint32(c.Subscriptions), Name: c.Name, Lang: c.Lang, Version: c.Version,
	}
	if c.Kind == broker.KindLeaf {
		i.Kind, i.Type = "Leafnode", ""
	}
	if c.TLSVersion != 0 {
		i.TLSVersion = tlsVersion(c.TLSVersion)
		i.TLSCipher = tls.CipherSuiteName(c.TLSCipher)
		i.TLSFirst = c.TLSFirst
	}
	if c.Proxy != "" {
		i.Proxy = &ProxyVarz{Key: c.Proxy}
	}
	if wait := c.DecisionWait; wait != nil && wait.Duration >= time.Second && c.IsOpen() {
		i.AuthorizeSubject = wait.Subject
		i.AuthorizeWait = Uptime(wait.Duration)
	}
	if denials := c.Denials; denials != nil {
		i.Denied = denials.Count
		i.DeniedOperation = string(denials.Action)
		i.DeniedSubject = denials.Subject
		i.DeniedTime = denials.Time.UTC()
	}
	if o.Username {
		i.identify(c)
	}
	if isMQTT(c.Type) {
		i.Name, i.MQTTClient = "", c.Name
	}
	i.subscribe(c, o)
}

// until returns the end of a connection's durations: its close, or now.
func until(c *broker.Connection, now time.Time) time.Time {
	if !c.IsOpen() {
		return c.Stop
	}
	return now
}

func lasted(c *broker.Connection, now time.Time) time.Duration { return until(c, now).Sub(c.Start) }

func idled(c *broker.Connection, now time.Time) time.Duration {
	return until(c, now).Sub(c.LastActivity)
}

// isMQTT reports whether the name of a connection is an MQTT client ID.
func isMQTT(t auth.ConnectionType) bool { return t == auth.MQTT || t == auth.MQTTWS }

// protocolOf returns a client's protocol.
func protocolOf(t auth.ConnectionType) string {
	switch t {
	case auth.WebSocket:
		return "websocket"
	case auth.MQTT, auth.MQTTWS:
		return "mqtt"
	case auth.Module:
		return "module"
	default:
		return "nats"
	}
}

// tlsVersion returns the bare number of a version, such as 1.3.
func tlsVersion(v uint16) string {
	switch v {
	case tls.VersionTLS10:
		return "1.0"
	case tls.VersionTLS11:
		return "1.1"
	case tls.VersionTLS12:
		return "1.2"
	case tls.VersionTLS13:
		return "1.3"
	}
	return "unknown"
}

// identify adds the client's identity. The default account is omitted, as tools expect.
func (i *ConnInfo) identify(c *broker.Connection) {
	i.AuthorizedUser = c.User
	i.IssuerKey = c.Issuer
	i.Tags = c.Tags
	if !c.Bearer {
		i.JWT = c.JWT
	}
	in := cmp.Or(c.Account, account.Default)
	if in != account.Default {
		i.Account = in
	}
	i.NameTag = cmp.Or(c.AccountLabel, in)
	if c.NKey && c.Issuer == "" {
		i.IssuerKey = in
	}
	for _, certificate := range c.PeerCertificates {
		i.TLSPeerCerts = append(i.TLSPeerCerts, peerCert(certificate))
	}
}

func peerCert(c *x509.Certificate) TLSPeerCert {
	key, whole := sha256.Sum256(c.RawSubjectPublicKeyInfo), sha256.Sum256(c.Raw)
	return TLSPeerCert{
		Subject:    auth.DistinguishedName(c.Subject),
		SPKISHA256: hex.EncodeToString(key[:]), CertSHA256: hex.EncodeToString(whole[:]),
	}
}

// subscribe adds the subscriptions. Those of open connections do not repeat the
// account.
func (i *ConnInfo) subscribe(c *broker.Connection, o *ConnzOptions) {
	if !o.Subscriptions && !o.SubscriptionsDetail {
		return
	}
	for _, s := range c.Interest() {
		if !o.SubscriptionsDetail {
			i.Subs = append(i.Subs, s.Subject)
			continue
		}
		d := subDetail(s)
		if c.IsOpen() {
			d.Account, d.AccountTag = "", ""
		}
		i.SubsDetail = append(i.SubsDetail, d)
	}
}

func subDetail(s broker.Interested) SubDetail {
	return SubDetail{
		Account: s.Account, AccountTag: s.AccountLabel, Subject: s.Subject, Queue: s.Queue, SID: s.SID,
		Msgs: s.Delivered, Max: s.Max, CID: s.Connection,
	}
}
