// Package uncached marks reads that must prove what a store would still have after a restart. A storage driver that is
// compiled in then uses neither earlier downloads nor files that it holds open.
package uncached
