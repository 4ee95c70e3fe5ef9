// Package interest counts the subscriptions of one account, and tells other servers what to send.
//
// Each kind of connection learns of other subscriptions, so an account has three tables:
//
//   - [Local] is for routes. It has the clients, services and leaf nodes of this server.
//   - [Cluster] is for gateways. It also has the interest of the routes.
//   - [Leafs] is for leaf node connections. It has all interest, and the subjects that the account may rename.
//
// The caller decides which subscriptions belong into a table, and calls Update after each change. A table reads the
// subscription as it is then, under its lock, so updates may be repeated and may overtake each other. It costs nothing
// until it is tracked.
//
// A [Watcher] is called under the table's lock.
package interest
