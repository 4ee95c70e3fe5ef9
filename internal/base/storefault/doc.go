// Package storefault holds what the store layer and the layers above it tell each other about a failed store.
package storefault
