// Package pulse is an authenticator that works by itself, for tests of all runtimes.
package pulse
