// Package console tests the console's logins, views and actions over HTTP. It has tests only; those in a browser are in
// test/compat/interop.
package console
