// Package varint decodes binary records that consist of varints and length-prefixed byte strings.
package varint
