package differential

// intended lists every difference from nats-server that Trellis has on purpose, as knownDifference values. An entry
// must be harmless or better for clients, and as narrow as possible. A fault is fixed, never listed here.
var intended = newDifferenceTable()
