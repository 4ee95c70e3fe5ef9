package host

import "context"

// Server describes the server that runs a driver.
type Server struct {
	ID      string // public nkey, N..., new at every start
	Name    string
	Version string // the nats-server version that it is compatible with
	Host    string // the configured listen host
	Cluster string // the cluster name; empty if not clustered
	Tags    []string
	XKey    string // public curve key, X..., new at every start
}

// Request is a NATS request that [Speaker.Ask] publishes in an account.
type Request struct {
	Account string // empty means the default account; for a transform, the account of the batch
	Subject string
	Header  map[string]string // nil for none
	Body    []byte
}

// Speaker is the part of [Host] that acts with the server's identity: it sends requests, signs and encrypts. It is
// granted only to a driver that is configured to call a service, such as an auth callout, and only for that service's
// account and subject. A transform with the grant "ask" may call Ask, as described at [Services]. So may an
// authenticator, which gives the subject as "ACCOUNT/subject" or sets Request.Account. All other use fails with
// ErrNotGranted. The private keys never leave the broker. All methods return ErrClosed once the driver is closed.
type Speaker interface {
	// Server returns the server's identity.
	Server() (Server, error)

	// Ask publishes a request and returns the body of the first reply. It waits until ctx ends, even if there are no
	// responders, except under the grant "ask". It fails with ErrNoAccount if the account does not exist.
	Ask(ctx context.Context, r Request) ([]byte, error)

	// Sign signs data with the server's nkey, whose public key is Server.ID.
	Sign(data []byte) ([]byte, error)

	// Seal encrypts data for the recipient's public curve key, with Server.XKey as the authenticated sender.
	Seal(data []byte, recipient string) ([]byte, error)

	// Unseal decrypts data that the owner of the public curve key sender sealed for Server.XKey.
	Unseal(data []byte, sender string) ([]byte, error)
}
