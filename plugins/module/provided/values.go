package provided

import (
	"reflect"
	"slices"
	"sync/atomic"
)

// Values is a list of values with their owners. The zero value is empty. First may be called at any time; the other
// methods must not run concurrently with each other.
type Values struct {
	entries atomic.Pointer[[]entry] // immutable
	owner   any                     // of the values that are added now; nil for permanent ones
}

type entry struct {
	key          reflect.Type
	value, owner any
}

func (v *Values) all() []entry {
	if entries := v.entries.Load(); entries != nil {
		return *entries
	}
	return nil
}

// Add adds a value under a type.
func (v *Values) Add(key reflect.Type, value any) {
	entries := append(slices.Clip(v.all()), entry{key, value, v.owner})
	v.entries.Store(&entries)
}

// First returns the earliest value of a type, or nil.
func (v *Values) First(key reflect.Type) any { return v.first(key).value }

// OwnerOf returns the owner of the earliest value of a type, or nil.
func (v *Values) OwnerOf(key reflect.Type) any { return v.first(key).owner }

func (v *Values) first(key reflect.Type) entry {
	for _, e := range v.all() {
		if e.key == key {
			return e
		}
	}
	return entry{}
}

// OwnedBy runs do, and makes the values that it adds the owner's.
func (v *Values) OwnedBy(owner any, do func() error) error {
	v.owner = owner
	defer func() { v.owner = nil }()
	return do()
}

// Withdraw removes the values of an owner.
func (v *Values) Withdraw(owner any) {
	entries := slices.DeleteFunc(slices.Clone(v.all()), func(e entry) bool { return e.owner == owner })
	v.entries.Store(&entries)
}
