package broker

import (
	"sync/atomic"
	"testing"
)

func TestWhatAnAccountMayNotParkLeavesTheTotalAsItIs(t *testing.T) {
	t.Parallel()
	var b Broker
	var account atomic.Int64
	if !b.parkBytes(&account, parkedPerAccount) || b.parkBytes(&account, 100) {
		t.Fatal("the limit of the account is not where it should be")
	}
	if own, all := account.Load(), b.parked.Load(); own != parkedPerAccount || all != parkedPerAccount {
		t.Errorf("%d bytes of the account and %d in all, want %d", own, all, parkedPerAccount)
	}
}
