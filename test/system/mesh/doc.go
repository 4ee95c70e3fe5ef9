// Package mesh tests routes, gateways and leaf nodes on virtual time: each protocol against hand-driven peers, and
// whole topologies under faults. The files named cluster test the services that span servers: system events and
// requests, account limits, JWT resolvers, auth callout and monitoring. replication_transport_test.go tests
// plugins/streams/replication/transport over real routes.
package mesh
