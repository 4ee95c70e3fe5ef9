// Package backend serves the console's logins, and the requests of a user who has logged in.
//
// A session is an ordinary client connection with that user's credentials, and every request becomes NATS requests on
// it. This package can reach the server in no other way, apart from what [Host] lists. So it has no rights of its own,
// and authenticators, permissions, limits and transforms need not know about the console. When the server closes the
// connection, for example after a revocation, the session ends.
//
// # Design
//
//   - The connection has the type STANDARD and the browser's address. As MODULE it would lock out users who are
//     limited to STANDARD, and escape masks whose kinds name only that.
//   - A login with a key takes two requests: the first returns the connection's nonce, and the second brings the
//     browser's signature of it.
//   - The session's ID is an HttpOnly cookie, so that a download is a plain link. Cookies ignore ports, and SameSite
//     admits sibling hosts, so an action also needs the session's CSRF token, and other origins are refused outright.
//   - An account's streams are listed with STREAM.NAMES and one STREAM.INFO per row. STREAM.LIST has a fixed page of
//     256 infos, which would make a page's cost depend on the size of the account. The search is a member of that
//     request, because a request of its own would need a permission that users do not have.
//   - Keys, objects, retained messages and MQTT sessions are listed by their last change. The API has no sorted page of
//     subjects, and sorting here would cost time and memory for all of them.
//   - The page does not use /cluster/server, nor the parameter "stores" of /cluster/servers. They stay because releases
//     have them.
package backend
