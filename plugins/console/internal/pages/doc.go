// Package pages serves the files of the web console on the monitoring port, and on its own.
//
// The folder web is embedded as it is: plain ES modules, without a build step. The page reads the monitoring
// endpoints, and after a login the API of package backend, by relative URLs. So this package knows nothing about the
// server. documents.d.ts and backend.d.ts describe the responses, and package.json and tsconfig.json serve only the
// type check.
//
// The views of servers read from a source: web/source.js is the monitoring port, and web/clustersource.js the system
// account. Both return a list of servers' documents, which for a visitor has one entry.
//
// The console's own port has a separate router instead of a filter before the monitor's, so that a new monitoring
// endpoint cannot appear on it.
//
// web/lib/uplot holds unchanged files of the uPlot version that package.json names.
//
// Charts use uPlot, because axis ticks, gaps, a cursor and high-density screens would be more code in SVG.
//
// With 10,000 connections, streams and consumers, a page costs the server 1 to 8 ms of CPU, /varz 4 ms, /healthz 29 ms,
// and a new snapshot of the streams 130 ms. These times were read from /proc/PID/task/*/schedstat on two AMD EPYC
// cores, with the servers of the browser test.
package pages
