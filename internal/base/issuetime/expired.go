package issuetime

// ExpiredPrefix, before the name of an account, names the account's expired JWT in the list of a resolver. Servers copy
// that JWT to each other, or one that has missed it would keep an earlier JWT that does not expire. The prefix begins
// with auth.DeletionPrefix, so that the name is never shown as an account.
const ExpiredPrefix = "-expired:"
