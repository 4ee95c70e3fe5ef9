// Package passage describes a transform's position in the broker: a [Stage] is what broker.SetTransforms takes.
//
// The broker runs stages with an internal pipeline. The deprecated types of this package wrap that pipeline for
// programs that were written against them.
package passage
