// Package readonly lets the host ask a driver to open a store without changing it, as on a read-only disk. A driver may
// ignore the request, and it does not reach a driver in a plugin.
package readonly
