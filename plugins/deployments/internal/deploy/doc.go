// Package deploy serves the requests that deploy transforms to running servers.
//
// A [Service] receives the requests of package api from this server's own clients, and decides whose transforms each
// may change. Package rollout stores a change and carries it to all servers. On each of them, a [Runtime] checks it
// against that server's [Policy], which is the deployments block, and opens it in plugins/transforms.
//
// The policy governs changes only. What is deployed keeps running when the policy becomes stricter, because a
// transform that disappears silently may let through what it was meant to stop.
//
// A deployment never makes a server read its files or its environment, or start a process: options arrive as JSON,
// which has no variables, a module is loaded from memory, and the options that name paths are refused.
//
// Every response passes hideSecrets. Only a module's manifest says which of its settings are secret, so the config of a
// module that no longer runs is hidden as a whole. An upgrade that keeps secrets records their names.
package deploy
