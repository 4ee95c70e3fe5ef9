// Package conformance holds the helpers that the conformance test kits share. The kits are its subpackages, one for
// each contract. A driver that passes its kit conforms to the contract, in any runtime.
package conformance
