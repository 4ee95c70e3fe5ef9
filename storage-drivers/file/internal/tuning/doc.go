// Package tuning holds thresholds of the file driver that have no option. Tests lower them, so that small stores take
// the paths of large ones.
package tuning
