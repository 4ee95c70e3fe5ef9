// Package message holds the commands pub, sub and request. Standard input and standard output carry only messages; all
// other output goes to standard error.
package message
