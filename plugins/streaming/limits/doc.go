// Package limits defines the names and limits of NATS Streaming channels, and how channels inherit limits.
package limits
