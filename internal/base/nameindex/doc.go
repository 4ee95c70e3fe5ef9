// Package nameindex searches a list for the names that contain a text, in any letter case.
//
// The names are copied into one string in lower case. A search is then one pass of [strings.Index] over contiguous
// memory, instead of a cache miss and a comparison per item.
package nameindex
