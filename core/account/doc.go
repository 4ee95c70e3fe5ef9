// Package account defines accounts and the permissions of their connections.
//
// It owns four things: the accounts of a broker with their limits and counters ([Account], [Set]), compiled permissions
// ([Permissions], [Compiler]), the replies that allow_responses permits ([Replies]), and the reserved subjects
// ([Publisher]). It only decides and counts. Its caller, core/broker, owns connections, subscriptions and the errors
// that clients see.
package account
