// Package provided holds the values that the components of one server offer to each other, by type.
package provided
