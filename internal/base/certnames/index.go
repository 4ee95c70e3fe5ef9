package certnames

import (
	"crypto/x509"
	"slices"
)

// Index finds the users that a certificate names. It is immutable.
type Index[User comparable] struct {
	// Users who match the same name are in the order of the configuration.
	exact     map[string][]User
	ordered   map[string][]User // by distinguished name
	unordered map[string][]User // by distinguished name in any order
}

// NewIndex indexes users by their names.
func NewIndex[User comparable](users []User, nameOf func(User) string) *Index[User] {
	x := &Index[User]{
		exact:     make(map[string][]User),
		ordered:   make(map[string][]User),
		unordered: make(map[string][]User),
	}
	for _, user := range users {
		text := nameOf(user)
		x.exact[text] = append(x.exact[text], user)
		n, err := parseName(text)
		if err == nil { // most user names are not distinguished names
			x.ordered[n.ordered()] = append(x.ordered[n.ordered()], user)
			x.unordered[n.unordered()] = append(x.unordered[n.unordered()], user)
		}
	}
	return x
}

// Find returns the eligible users that a certificate names, the best match first.
//
// Several certificates can share a shortened subject. It counts only for a certificate that has no user of its own.
func (x *Index[User]) Find(cert *x509.Certificate, eligible func(User) bool) []User {
	names := namesOf(cert)
	users := x.named(names.exact)
	if names.subject != nil {
		users = append(users, x.ordered[names.subject.ordered()]...)
		users = append(users, x.unordered[names.subject.unordered()]...)
	}
	users = append(users, x.named(names.spelled)...)
	own := distinct(users, eligible)
	if len(own) > 0 {
		return own
	}
	return distinct(x.named(names.shortened), eligible)
}

// distinct returns each eligible user once.
func distinct[User comparable](users []User, eligible func(User) bool) (kept []User) {
	for _, user := range users {
		if eligible(user) && !slices.Contains(kept, user) {
			kept = append(kept, user)
		}
	}
	return kept
}

// named returns the users who have one of the names literally.
func (x *Index[User]) named(names []string) (users []User) {
	for _, text := range names {
		users = append(users, x.exact[text]...)
	}
	return users
}
