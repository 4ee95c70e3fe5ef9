package store

// SealedLimits are what sealing leaves of a driver's limits.
var SealedLimits = sealedLimits
