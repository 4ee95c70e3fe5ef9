// Package certstest makes certificates for tests: authorities, leaf certificates (valid, expired, or with any subject
// and alternative names), and an OCSP responder. Its files are in the test's temporary directories.
package certstest
