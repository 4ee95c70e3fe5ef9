// Package deployments is the module that deploys transforms to running servers, stores them, and rolls them back.
//
// Experimental: this package may change in the next release.
package deployments
