// Package deployments tests deployed transforms on servers in child processes: rollouts under load and with kills,
// restarts and backups, tenants, automatic rollback and bad input. It has no code but its tests.
package deployments
