// Package inquiry is the client side of the auth callout protocol. It puts a connection's credentials in a request
// signed by the server, sends it over the broker, encrypted if the service has a curve key, and validates the response
// (accounts, auth callout).
//
// The calling drivers decide which connections are delegated, and which accounts the issued users may be bound to.
package inquiry
