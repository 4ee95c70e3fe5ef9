// Package services tests the publisher's identity, the identity and ratelimit drivers, and the host services, with real
// clients and servers. test/process/projects runs the checks of package probe on the kits that need a compiler.
package services
