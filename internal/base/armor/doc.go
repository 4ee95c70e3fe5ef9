// Package armor prepares JWTs and seeds between BEGIN and END lines for parsers that allow no stray blanks.
package armor
