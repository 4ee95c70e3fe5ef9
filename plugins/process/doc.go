// Package process runs drivers in separate processes, either started by the broker or reached by address.
//
// [Programs] starts a program for each driver that is opened, and [Addresses] dials a server. Both use the same
// protocol (sdk/proto) and the same supervisor, which reopens the driver when its process exits or stops responding.
// They return ordinary drivers of the contracts, so callers need not know about processes.
//
// A process gets only the configured environment, leads its own process group, and does not outlive the broker, even if
// that is killed. Its output goes to the broker's log.
//
// # Design
//
//   - The Open call lasts as long as the driver. When a broker dies the call breaks, and a shared plugin closes that
//     broker's driver without any timer.
//   - The broker makes both TLS certificates. go-plugin has the plugin make one on P-521, which Python's gRPC rejects.
//   - The kernel ends the plugins of a killed broker: by the parent-death signal on Linux, and a job object on Windows.
//     That signal follows the parent thread, so one long-lived thread starts all plugins. Elsewhere a plugin watches
//     its standard input.
//   - Logs go to standard error, because a pipe keeps the last line before a crash.
//   - Authentication uses protobuf messages, because authenticators should be easy to write and run once per
//     connection. Transforms and stores use frames, which they share with WASM.
//   - Under a flood, one request carries several batches of a transform, which the driver still gets one at a time. A
//     slow plugin gets single batches, so that a request stays within 100 ms and a sixteenth of the timeout.
//   - A restarted store is readable at once, and writable after Reopen, so that the store layer can resend what was in
//     flight.
//   - Each start or reconnection checks the plugin's manifest, because the broker withholds what a manifest does not
//     read. A plugin with another one gets no calls until plugins/host has loaded it again.
//   - Driver IDs are random, so a call that a load balancer sends to another instance is refused there, and repeated.
//     Routing by the ID's header would need a setting in each balancer. Behind a balancer, a call's messages wait for
//     the plugin's acknowledgement, so that a frozen instance can be passed over without running a call twice.
//   - Each opened driver gets its own process, at about 20 ms and 10 to 40 MB. Reload, drain and shutdown then work as
//     for compiled-in drivers, and a crash affects one driver.
package process
