// Package probe is a storage driver that reports which optional parts of the contract have reached it.
package probe
