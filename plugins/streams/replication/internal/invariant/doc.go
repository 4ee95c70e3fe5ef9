// Package invariant holds the checks and the planted mistakes that a release build leaves out.
//
// Checks run in race builds and with the build tag "simulation". Mistakes can be planted only with that tag, which CI
// uses for the simulations.
package invariant
