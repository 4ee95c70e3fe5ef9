// Package jwt is the authenticator of operator mode: users show a JWT that an account
// signed, and accounts are what JWTs say that an operator signed (accounts, operator
// mode).
//
// The authenticator holds trust (whose signatures count), records (what verified
// account JWTs say) and a store (where account JWTs come from: a list, a web server or
// a directory). It judges every attempt that shows a user JWT, and it has the accounts
// half of the contract: it resolves accounts, takes documents over and gives them
// away. What passes between servers is the host's business.
//
// This driver makes the auth callouts of operator mode, since only it knows the account and its keys. As in
// nats-server, a claims update does not call out again for live connections. A JWT stays in memory only if the store
// cannot supply it again. Template values cannot contain white space, or a user name could add a queue group to a
// permission.
package jwt
