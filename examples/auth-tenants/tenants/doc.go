// Package tenants is an example authenticator that resolves accounts. It defines an account for each tenant, with
// exports and imports, so the broker's configuration needs no accounts block.
package tenants
