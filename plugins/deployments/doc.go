// Package deployments is the module that deploys transforms to running servers, stores them, and rolls them back.
package deployments
