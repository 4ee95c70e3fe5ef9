// Package buildinfo reports which version of Trellis a program was built from.
package buildinfo
