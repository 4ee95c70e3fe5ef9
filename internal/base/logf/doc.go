// Package logf declares the printf-style log of the core and the mesh.
package logf
