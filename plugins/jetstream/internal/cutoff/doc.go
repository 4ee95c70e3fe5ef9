// Package cutoff decides whether the owner of a silent shared store is cut off from it, or the store is paused for all
// servers.
//
// A handover fails the requests that wait for the store, and the next owner must load all its streams. So the owner
// gives the store up only if another server keeps reaching it for some seconds, while the owner gets no answer: not to
// its tests, not to a write, and not on a new connection. One success of another server proves nothing, because all
// servers get their answers at about the same time when a pause ends.
//
// Some drivers cannot test a store without harm, because they fence the owner whenever they open it. If all other
// servers have such a driver, the owner waits as long as a handover within 15 seconds allows, or until its waiting work
// has failed. It then lets those drivers try briefly.
package cutoff
