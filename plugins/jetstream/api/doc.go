// Package api defines the JSON types of the JetStream API: configurations, requests, responses, and errors with their
// codes and texts. It also has the defaults and validation of configurations, and the rules for updating them.
//
// A client sends a request to [Subject], and reads the response with [DecodeResponse].
//
// The package has no state. Package jetstream serves the API.
package api
