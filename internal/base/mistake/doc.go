// Package mistake lets the simulation of whole servers put a known fault back, to prove that its checks find it.
//
// A mistake is planted for the whole process, because a server that is assembled from its configuration has no option
// that could carry it. Without the build tag "simulation" none can be planted, and the compiler removes their code.
package mistake
