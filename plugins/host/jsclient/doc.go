// Package jsclient is the server's own client of the JetStream API, for the protocols that keep their data in streams.
//
// It forms the subjects and bodies of requests, and reads responses, publish acknowledgements and the reply subjects of
// deliveries. The other side may be Trellis or nats-server. A refusal is an [api.Error], so test for one with
// errors.Is(err, api.ErrStreamNotFound). The caller's [Transport] carries the requests.
package jsclient
