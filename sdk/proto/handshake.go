package proto

import goplugin "github.com/hashicorp/go-plugin"

// Version is the version of the services in plugin.proto. It must be the same in broker and plugin.
// docs/plugins/processes.md states the compatibility guarantees, and test/compat/corpus enforces them.
const Version = 1

// Handshake lets a plugin program detect that a broker started it, rather than a user.
var Handshake = goplugin.HandshakeConfig{
	ProtocolVersion:  Version,
	MagicCookieKey:   "TRELLIS_PLUGIN",
	MagicCookieValue: "6b1f0c5d-process-driver",
}

// The environment variables that a broker sets for a plugin that it starts, all in PEM: the plugin's server
// certificate, its key, and the broker's certificate, which is the only client certificate that the plugin may accept.
const (
	CertificateVariable = "TRELLIS_PLUGIN_CERT"
	KeyVariable         = "TRELLIS_PLUGIN_KEY"
	ClientVariable      = "PLUGIN_CLIENT_CERT"
)

// InstanceHeader is the gRPC metadata key that names the open driver that a call addresses.
const InstanceHeader = "trellis-instance"

// ManifestHeader is the gRPC metadata key, in the responses to Describe and Open, that has the hexadecimal SHA-256 sum
// of the manifest's text. It is optional, and lets a broker tell the versions behind a load balancer apart.
const ManifestHeader = "trellis-manifest"

// AcknowledgeHeader is an optional gRPC metadata key that lets a broker avoid a frozen instance behind a load balancer.
// In a response, it has a random ID of the plugin's process. A plugin that puts it into the response to Describe makes
// a promise: if a call has this key, and names no driver or one that is open there, the plugin sends the header of the
// response at once, with this key, and without waiting for a message.
const AcknowledgeHeader = "trellis-acknowledge"

// The contracts, as an OpenRequest names them.
const (
	Auth      = "auth"
	Transform = "transform"
	Storage   = "storage"
)

// The gRPC settings of both sides.
const (
	// MaxMessage is the maximum gRPC message size in bytes: the largest batch of messages or records, plus overhead.
	MaxMessage = 128 << 20
	// Window is the flow-control window in bytes.
	Window = 4 << 20
)
