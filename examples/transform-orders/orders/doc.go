// Package orders has two example transforms. Tenant prefixes subjects with a tenant's name, and depends only on the
// subject. JSON inspects each message and rejects invalid JSON.
package orders
