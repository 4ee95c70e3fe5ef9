// Package evictlog remembers, in bounded memory, which sequences a stream's limits have removed.
//
// A source has no consumer during an outage, and only the source knows what it has stored. So the upstream cannot count
// its losses as they happen, and must answer later for any position. The log is an exponential histogram: the latest
// removals have an entry each, and older ones share entries that grow with their age.
package evictlog
