// Package web reads the monitoring pages of a broker under test, as scripts and dashboards do: over HTTP, one request after the
// other. It owns finding the address in the broker's log, and the comparison of documents with what is written about their fields. It is
// used by the tests beside it.
package web
