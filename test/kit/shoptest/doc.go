// Package shoptest runs examples/shop on free ports.
package shoptest
