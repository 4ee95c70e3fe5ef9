// Package testreport keeps the output of the conformance suites useful to a plugin's author: a wrong case is reported
// once, and the plugin's own log is shown beside it.
package testreport
