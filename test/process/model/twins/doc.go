// Package twins gives a history of package histories to two sets of servers: a calm twin and a disturbed one. After
// each step, it waits until both show the same, and have delivered all that a ledger expects.
//
// The parent package judges one stream by a plain model. Here the calm twin takes the model's place, so a history can
// have every feature.
package twins
