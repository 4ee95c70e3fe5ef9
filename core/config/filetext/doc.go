// Package filetext keeps what the ${file:PATH} references of a configuration have read out of errors and warnings.
package filetext
