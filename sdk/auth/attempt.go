package auth

import (
	"crypto/x509"
	"net/netip"
)

// ConnectionType is how a client reached the broker, in the spelling of the
// option allowed_connection_types.
type ConnectionType string

// The connection types a user can be restricted to.
const (
	Standard     ConnectionType = "STANDARD"
	WebSocket    ConnectionType = "WEBSOCKET"
	Leafnode     ConnectionType = "LEAFNODE"
	LeafnodeWS   ConnectionType = "LEAFNODE_WS"
	MQTT         ConnectionType = "MQTT"
	MQTTWS       ConnectionType = "MQTT_WS"
	InProcess    ConnectionType = "IN_PROCESS"
	Module       ConnectionType = "MODULE" // any client that a module serves, and a module that acts for an account
	UnknownCType ConnectionType = ""
)

// Attempt holds the credentials and connection details of one authentication attempt. Of the fields that an
// [AttemptField] names, a driver receives only those in [Description.Reads]; the others are zero. A driver must not
// modify an Attempt. Password, Token, Signature and JWT are secrets, and must not appear in logs, errors or verdicts.
type Attempt struct {
	// ID is the connection's ID in this broker, and Type is its connection type.
	ID     uint64
	Type   ConnectionType
	Remote netip.AddrPort // invalid for in-process connections

	User      string
	Password  string
	Token     string
	NKey      string // public user key, U...
	Signature string // over Nonce, base64 (raw URL, or standard with padding)
	JWT       string
	Nonce     []byte // as sent in this connection's INFO, nil when none was sent

	// Name, Lang and Version are reported by the client library. For an MQTT client, Name is its client ID.
	Name    string
	Lang    string
	Version string
	// Protocol is the version of the client protocol, 0 or 1.
	Protocol int

	// TLS is nil on a plain connection.
	TLS *TLSState

	// Proxy is the public key of the trusted proxy that vouches for the
	// connection, empty when none does.
	Proxy string

	// Recheck is true, for every driver in the chain, when the credentials belong to a live connection that was
	// admitted with them. A driver must not count such an attempt as another use of a one-time credential.
	Recheck bool
	// Before is set when a live connection is authenticated again, after a reload or host.Host.Announce. It is the
	// identity that this driver returned for the same credentials. It is nil for a new connection, and for every driver
	// except the one that issued the identity.
	Before *Identity

	// Judged is the verdict of the earlier drivers in the chain, with the outcome NotMine if none of them recognized
	// the credentials. It is nil unless the driver declares Reviews.
	Judged *Verdict
	// Default is true if the client sent no credentials and the broker presents the configured no_auth_user for it.
	// User or NKey then names that user, and no password or signature is expected.
	Default bool
}

// ClientID returns the client ID of an MQTT client, and "" for any other. A client chooses its own ID.
func (a *Attempt) ClientID() string {
	if a.Type != MQTT && a.Type != MQTTWS {
		return ""
	}
	return a.Name
}

// TLSState is what the TLS handshake established.
type TLSState struct {
	// PeerCertificates is the verified chain, leaf first. It is empty if the client presented no certificate or the
	// listener does not verify certificates.
	PeerCertificates []*x509.Certificate
	// MapUser is true on a listener with verify_and_map: the certificate, not
	// CONNECT, names the user.
	MapUser bool
	Version uint16
	Cipher  uint16
}
