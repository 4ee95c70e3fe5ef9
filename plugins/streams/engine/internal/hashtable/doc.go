// Package hashtable is a compact hash table of 32-bit references. The keys stay with the caller, so an entry costs
// about 8 bytes, and the table grows one small shard at a time, so no insertion pauses to move a million entries.
package hashtable
