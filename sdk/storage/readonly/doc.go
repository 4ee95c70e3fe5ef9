// Package readonly lets the host ask a driver to open a store without changing it, as on a read-only disk. A driver may
// ignore the request.
package readonly
