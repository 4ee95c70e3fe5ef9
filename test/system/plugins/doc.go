// Package plugins tests what plugins do in a server, with real clients: transforms in the configuration, the
// publisher's identity, the identity and ratelimit drivers, logins, and the host services. test/process/projects runs
// the checks of package probe on the kits that need a compiler.
package plugins
