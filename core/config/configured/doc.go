// Package configured derives from a configuration what the core and the modules must agree on: whether the server is
// clustered, which accounts use JetStream, and how a listener's logins work. It also finds the running server
// of a configuration file, for commands.
package configured
