// Package orders has three example transforms. Tenant prefixes subjects with a tenant's name, and depends only on the
// subject. JSON inspects each message and rejects invalid JSON. Mask hides members of JSON payloads.
package orders
