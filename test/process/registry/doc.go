// Package registry tests the commands that deploy transforms, as a user runs them: with real servers, and with
// docker-registry, oras and cosign on the loopback interface. It has tests only.
package registry
