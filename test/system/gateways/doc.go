// Package gateways tests super-clusters: the gateway protocol against hand-driven peers, and whole topologies under
// faults.
package gateways
