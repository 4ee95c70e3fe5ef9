// Package diskspace keeps a part of a disk free, because removing data from a store is also a write.
package diskspace
