// Package bytesize formats sizes for people.
package bytesize
