// Package transforms tests the program with transforms in its configuration, by published
// clients.
package transforms
