// Package remedy prints the command line of a user again with other flags. Users paste what is printed, so the result
// never confirms a destructive step, and never shows a secret.
package remedy
