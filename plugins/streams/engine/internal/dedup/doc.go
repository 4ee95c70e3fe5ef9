// Package dedup remembers the message IDs within a stream's duplicate window.
package dedup
