// Package cluster tests the services that span servers: system events and requests, account limits, JWT resolvers, auth
// callout and monitoring. Package routes tests the routes themselves.
package cluster
