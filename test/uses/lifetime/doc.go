// Package lifetime checks that what a server keeps for a key, an account, a plugin or a version ends with it.
//
// For each thing that comes and goes, and each runtime, N and then 10 N of them pass through a server. The live heap,
// executable mappings, goroutines, descriptors and metric series must then be the same. The server runs in the test's
// process on a manual clock, so these cells run one after another. The other tests check what must survive.
package lifetime
