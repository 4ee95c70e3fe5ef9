// Package subjectlists converts permissions to and from the form that both plugin protocols carry.
//
// A server of 0.10 or earlier reads only the allow list, the deny list and the flag Nothing. Those three alone must
// never permit more than all lists do.
package subjectlists
