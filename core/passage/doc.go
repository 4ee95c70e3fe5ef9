// Package passage describes a transform's position in the broker: a [Stage] is what broker.SetTransforms takes.
package passage
