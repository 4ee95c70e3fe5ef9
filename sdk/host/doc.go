// Package host defines the services that the broker offers to a driver.
//
// The broker passes a [Host] to a driver's Open, and the driver may use it until it is closed. Every runtime implements
// every method, so a driver never has to test for support. The configuration decides which calls a driver is granted.
// Any other call fails with [ErrNotGranted] and has no effect. See also [Services] and [VerifyPassword].
//
// The package imports only the standard library.
package host
