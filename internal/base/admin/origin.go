package admin

import (
	"crypto/sha256"
	"fmt"
	"sync"
)

// AskOrigin tells apart the servers that a command may mean.
var AskOrigin = Define[struct{}, Origin](ConfigOrigin)

// Origin is where a server's configuration comes from.
type Origin struct {
	// File is an absolute path, or empty.
	File string `json:"file,omitempty"`
	// Port is that for clients. It is 0 if the server has none.
	Port int `json:"port,omitempty"`
	// Variables has the [HashVariable] of each variable that the server has looked up.
	Variables map[string]string `json:"variables,omitempty"`
}

// HashVariable returns a text for comparing the value of a variable. It is empty for one that is not set.
func HashVariable(value string, isSet bool) string {
	if !isSet {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(value)))
}

// Variables records the look-ups in an environment. The zero value is ready, and safe for concurrent use.
type Variables struct{ hashes sync.Map }

// Record returns lookup, with its results recorded.
func (v *Variables) Record(lookup func(string) (string, bool)) func(string) (string, bool) {
	if lookup == nil {
		return nil
	}
	return func(name string) (string, bool) {
		value, isSet := lookup(name)
		v.hashes.Store(name, HashVariable(value, isSet))
		return value, isSet
	}
}

// Hashes returns Origin.Variables. v may be nil.
func (v *Variables) Hashes() map[string]string {
	if v == nil {
		return nil
	}
	hashes := make(map[string]string)
	for name, hash := range v.hashes.Range {
		hashes[name.(string)] = hash.(string)
	}
	return hashes
}
