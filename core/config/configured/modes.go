package configured

import (
	"cmp"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/accountname"
)

// OperatorMode reports whether JWTs define the accounts and users.
func OperatorMode(o *config.Options) bool {
	return len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0
}

// SystemAccount returns the name of the system account, even if that is disabled.
func SystemAccount(o *config.Options) string { return cmp.Or(o.System.Account, account.System) }

// MQTT reports whether the server has an MQTT listener.
func MQTT(o *config.Options) bool { return o.MQTT != nil && o.MQTT.Port != 0 }

// StoreDir reports whether the configuration names a store directory.
func StoreDir(o *config.Options) bool { return StateDirectory(o) != "" }

// StateDirectory returns where a server keeps the small files beside its stores, or "" if none is configured.
func StateDirectory(o *config.Options) string {
	if o.JetStream != nil && o.JetStream.StoreDir != "" {
		return o.JetStream.StoreDir
	}
	return o.StoreDir
}

// ServerMemory returns the option server_memory in bytes. It is 0 if it is not set, and negative for no limit.
func ServerMemory(o *config.Options) int64 {
	if o.Budgets == nil {
		return 0
	}
	return o.Budgets.ServerMemory
}

// MayDeploy reports whether the deployments block lists an account as a tenant, by its name or its pattern.
func MayDeploy(o *config.Options, name string) bool {
	return o.Deployments != nil && accountname.Patterns(o.AccountPatterns()).Selects(o.Deployments.Accounts, name)
}
