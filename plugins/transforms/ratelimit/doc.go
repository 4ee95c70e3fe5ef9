// Package ratelimit is the transform driver that limits the rate of messages or bytes.
//
// Each key, such as a user, has a token bucket. The buckets are in a table of limited size that evicts the least
// recently used one, so a flood of new keys cannot reset the bucket of a key that is being limited.
//
// In a cluster, every server has the whole bucket, and no message waits for another server. Servers report what they
// have admitted, and each deducts the others' reports. Between two reports several servers can spend the same tokens;
// the bucket then goes into debt and admits nothing until that is repaid, so the average is exact. Dividing the rate
// among the servers would instead throttle traffic that is all on one of them.
package ratelimit
