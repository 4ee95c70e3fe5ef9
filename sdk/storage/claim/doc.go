// Package claim lets the host tell a driver who opens a store. A driver that can be taken over should then leave the
// store to an owner that still runs, and fail with [ErrOwned]. Without a claim, Open takes the store over as package
// storage describes. A driver may ignore the claim.
//
// A driver declares that it honours claims, and the request of package readonly, by having the option take_over.
package claim
