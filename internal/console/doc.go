// Package console serves the read-only web console of the monitoring port.
//
// The folder web is embedded as it is: plain ES modules, without a build step. The page reads the monitoring
// endpoints by relative URLs, so this package knows nothing about the server. documents.d.ts describes their responses,
// and package.json and tsconfig.json serve only the type check.
//
// web/lib/uplot holds unchanged files of the uPlot version that package.json names.
package console
