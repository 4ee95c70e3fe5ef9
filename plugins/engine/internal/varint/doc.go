// Package varint decodes the engine's binary records, which consist of varints and length-prefixed byte strings.
package varint
