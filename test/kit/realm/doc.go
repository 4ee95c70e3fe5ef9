// Package realm makes what operator mode needs, for black-box tests: an operator with a
// system account, accounts and users, as nsc would, and the configuration of a server
// for them. Keys and JWTs are new in every test.
package realm
