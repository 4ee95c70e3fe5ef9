// Package masks checks that no reader that a mask covers gets the original of a message.
//
// In each cell, a marked secret goes in by every way in ins_test.go, and every way in outs_test.go is searched for it.
// A cell chooses the mask's hook, a rename, and whether the mask or the streams come first. If the server refuses the
// configuration, the cell pastes the printed edit, and goes on.
//
// A new module, hook or connection type fails TestEveryWayIsListed until it has its ways, or a reason for having none.
package masks
