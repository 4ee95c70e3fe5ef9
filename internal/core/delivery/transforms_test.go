package delivery

import "testing"

func TestRefusedReservationLeavesTheTotalUnchanged(t *testing.T) {
	t.Parallel()
	var d Dispatcher
	var account Account
	if !d.reserveBlocked(&account, maxBlockedPerAccount) || d.reserveBlocked(&account, 100) {
		t.Fatal("the limit of the account is not where it should be")
	}
	if own, all := account.blockedBytes.Load(), d.blockedBytes.Load(); own != maxBlockedPerAccount || all != maxBlockedPerAccount {
		t.Errorf("%d bytes of the account and %d in all, want %d", own, all, maxBlockedPerAccount)
	}
}
