package differential

import (
	"strings"
	"testing"
)

// The tests in this file check that at most one side serves a stream.

func TestAFailedCutoverLeavesAnEarlierMoveAlone(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	migrate(t, "cutover --yes --exclude B", m.as("shop"), 0)
	shop.api("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"B"}}`) // it takes no writes, and yet is not closed
	for _, command := range []string{"cutover --yes --exclude A", "cutover --yes"} {
		migrate(t, command, m.as("noprepare"), 1, "The old side is open again")
		shop.requireClosed("a.a")
		moved.send("a.a", "")
		shop.send("b.a", "")
	}
	migrate(t, "cutover --yes --exclude A", m.as("shop"), 0)
	migrate(t, "rollback --exclude A", m.as("shop"), 0)
	shop.requireClosed("a.a")
	moved.send("a.a", "")
	moved.requireClosed("b.a")
	shop.requireNext("B", "reader", 1)
}

func TestAStreamThatWasReopenedByHandDoesNotPassAsMoved(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	if m.minor() > 10 {
		shop.api("CONSUMER.PAUSE.B.reader", "")
		migrate(t, "cutover --yes", m.as("shop"), 1, `stream "B": its consumer "reader" delivers on both sides`)
	}
	config := convert[object](field(shop.api("STREAM.INFO.A", ""), "config"))
	config["subjects"] = []string{"a.>"}
	shop.api("STREAM.UPDATE.A", "%s", encode(config))
	moved.send("a.a", "on the new side")
	shop.send("a.a", "on the old side")
	migrate(t, "cutover --yes", m.as("shop"), 1, `stream "A": it is open on both sides`)

	migrate(t, "rollback", m.as("shop"), 0, `stream "A" has taken messages on the new side`)
	if got := encode(field(shop.api("STREAM.INFO.A", ""), "config")); strings.Contains(got, "trellis.closed") {
		t.Errorf("the rollback leaves %s", got)
	}
	migrate(t, "cutover --yes", m.as("shop"), 1, `stream "A": the new side has messages from before a rollback`)
}

func TestRollbackNamesWhatOnlyTheNewSideHas(t *testing.T) {
	t.Parallel()
	m, _, moved := twoStreams(t)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.stream("LATER", "")
	moved.send("later.a", "")
	moved.consumer("B", "second", "")
	moved.api("STREAM.DELETE.A", "")
	moved.stream("A", "")
	migrate(t, "rollback", m.as("shop"), 0, `stream "LATER" exists only on the new side`,
		`stream "B": the consumer "second" exists only on the new side`, `stream "A" is another stream on the new side`)
}

func TestCutoverRefusesCopiesOfAnOldSideWithoutStreams(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	migrate(t, "sync --once", m.as("shop"), 0)
	shop.api("STREAM.DELETE.A", "")
	shop.api("STREAM.DELETE.B", "")
	migrate(t, "cutover --yes", m.as("shop"), 1, `stream "A": the new side has a copy of it`, "check --from")
	moved.requireState("A", 3, 3)
}

func TestACutoverDoesNotBringBackAStreamThatHasMovedAndWasDeleted(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	shop.api("STREAM.CREATE.W", `{"name":"W","retention":"workqueue","sources":[{"name":"A"}]}`)
	migrate(t, "cutover --yes --exclude B", m.as("shop"), 0)
	moved.api("STREAM.DELETE.W", "")
	moved.api("STREAM.DELETE.A", "")
	const problem = ": an earlier cutover has closed it, and the new side no longer has it"
	migrate(t, "cutover --yes", m.as("shop"), 1, `stream "A"`+problem, `stream "W"`+problem)
	migrate(t, "cutover --yes --exclude A --exclude W", m.as("shop"), 0)
}

func TestMigrationRefusesToCrossAccounts(t *testing.T) {
	t.Parallel()
	m, _, _ := twoStreams(t)
	crossed := []string{
		"--from", m.old.URL("shop:p"), "--from", m.old.URL("bank:p"),
		"--to", m.new.URL("bank:p"), "--to", m.new.URL("shop:p"),
	}
	migrate(t, "cutover --yes", crossed, 1, `the account "SHOP" would move into the account "BANK"`)
	migrate(t, "plan", []string{crossed[0], crossed[1], crossed[4], crossed[5]}, 0, `moves into the account "BANK"`)
}

func TestAnExclusionThatNamesNoStreamChangesNothing(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	migrate(t, "cutover --yes --exclude A,B", m.as("shop"), 1, `--exclude "A,B" names no stream`)
	shop.send("a.a", "")
	migrate(t, "cutover --yes", m.as("shop"), 0)
	migrate(t, "rollback --exclude a", m.as("shop"), 1, `--exclude "a" names no stream`)
	moved.send("a.a", "")
	moved.stream("LATER", "")
	migrate(t, "rollback --exclude LATER", m.as("shop"), 0)
}

func TestMigrationRefusesSidesThatAreSwappedOrTheSame(t *testing.T) {
	t.Parallel()
	m, _, moved := twoStreams(t)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	before, after := m.old.URL("shop:p"), m.new.URL("shop:p")
	migrate(t, "rollback", []string{"--from", after, "--to", before}, 1, "are --from and --to swapped?")
	migrate(t, "cutover --yes", []string{"--from", after, "--to", after}, 1, "--from and --to lead to the same stream")
	moved.send("a.a", "")
}
