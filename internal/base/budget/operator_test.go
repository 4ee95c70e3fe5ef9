package budget

import "testing"

func TestBusyScriptsOfTheOperatorLeaveTenantsTheirLeastCapacity(t *testing.T) {
	t.Parallel()
	const memory = 256 << 20
	var budgets Table
	budgets.Server().SetLimit(memory)
	budgets.SetLimits(func(string) Limits { return Limits{Shared: true} })
	waiting := WorkingSet{Account: budgets.Operator()}
	waiting.Displace(memory)
	defer waiting.Release()
	lease := budgets.Of("A").NewLease()
	defer lease.Release()
	if err := lease.Take(memory / 4); err != nil {
		t.Errorf("within the least capacity: %v", err)
	}
	if err := lease.Take(memory / 16); err == nil {
		t.Error("the tenant has got more than its part of the least capacity")
	}
}
