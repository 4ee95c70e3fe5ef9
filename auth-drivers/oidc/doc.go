// Package oidc authenticates clients by a JWT that an OpenID Connect provider has signed, and maps its claims to an
// account and permissions.
//
// Tokens are verified locally with the provider's public keys. The keys are fetched in the background, refreshed
// periodically, and fetched again at a limited rate when a token's signature matches none of them. Opening the driver
// does not wait for the provider.
package oidc
