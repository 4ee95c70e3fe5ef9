// Package shellword quotes the words of a command that a message recommends.
package shellword
