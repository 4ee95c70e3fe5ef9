// Package transformcheck finds the options with which a configured or deployed transform would never run.
package transformcheck
