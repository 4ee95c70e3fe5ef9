// Package footprint compares what a budget charges for an object with the memory that the object keeps on the heap.
package footprint
