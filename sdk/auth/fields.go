package auth

import (
	"fmt"
	"net/netip"
	"slices"
)

// AttemptField names a group of Attempt fields, for [Description.Reads] and [Description.CacheKey]. Every driver
// receives the fields that no AttemptField names.
type AttemptField uint8

// The fields a driver can declare.
const (
	ReadsUser AttemptField = iota
	ReadsPassword
	ReadsToken
	ReadsNKey
	ReadsSignature // includes Nonce
	ReadsJWT
	ReadsTLS
	ReadsRemote
	// ReadsClient stands for Name, Lang, Version and Protocol. Every driver receives these, so it matters only in a
	// CacheKey.
	ReadsClient
)

// Only returns a copy of a with every declarable field cleared that is not in fields. The host passes such a copy to
// each driver.
func (a *Attempt) Only(fields ...AttemptField) *Attempt {
	given := *a
	for field, blank := range blanks {
		if !slices.Contains(fields, field) {
			blank(&given)
		}
	}
	return &given
}

var blanks = map[AttemptField]func(*Attempt){
	ReadsUser:     func(a *Attempt) { a.User = "" },
	ReadsPassword: func(a *Attempt) { a.Password = "" },
	ReadsToken:    func(a *Attempt) { a.Token = "" },
	ReadsNKey:     func(a *Attempt) { a.NKey = "" },
	ReadsSignature: func(a *Attempt) {
		a.Signature = ""
		a.Nonce = nil
	},
	ReadsJWT:    func(a *Attempt) { a.JWT = "" },
	ReadsTLS:    func(a *Attempt) { a.TLS = nil },
	ReadsRemote: func(a *Attempt) { a.Remote = netip.AddrPort{} },
}

// Format prints the connection and the user, for every verb. It never prints a secret.
func (a *Attempt) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "attempt of connection %d (%s) from %s", a.ID, a.Type, a.Remote)
	switch {
	case a.NKey != "":
		fmt.Fprintf(f, " as nkey %s", a.NKey)
	case a.User != "":
		fmt.Fprintf(f, " as user %q", a.User)
	}
}
